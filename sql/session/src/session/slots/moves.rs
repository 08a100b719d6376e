//! Moves a slot only once the statement that has consumed its changes has succeeded.
//!
//! A statement such as `INSERT INTO sink SELECT … FROM pg_logical_slot_get_changes(…)` can fail or be retried after the
//! call, even at its commit. Until it ends, the session holds the slot's claim, and only remembers the new position.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use sql_changes::Lsn;
use sql_error::{SqlError, code};
use sql_slots::Claim;

use super::release_slot;
use crate::session::Session;

/// How long a statement that has succeeded, and can no longer be cancelled, waits for a slot's range.
const STORE_WAIT: Duration = Duration::from_secs(10);

/// The positions that the current statement has moved slots to, oldest first.
#[derive(Default)]
pub(in crate::session) struct SlotMoves {
    /// Unset outside a statement's attempts, as when a suspended portal continues. Moves are then stored at once.
    pub are_deferred: bool,
    pending: Vec<Move>,
}

struct Move {
    name: String,
    claim: Arc<Claim>,
    position: Lsn,
}

impl SlotMoves {
    /// The number of moves so far.
    pub fn mark(&self) -> usize {
        self.pending.len()
    }

    /// Forgets the moves since a mark.
    pub async fn undo(&mut self, mark: usize) {
        for undone in self.pending.split_off(mark.min(self.pending.len())) {
            release_slot(undone.claim).await;
        }
    }

    /// Forgets the moves of one slot. Earlier marks become invalid.
    pub(super) async fn forget(&mut self, name: &str) {
        for forgotten in Vec::from_iter(self.pending.extract_if(.., |own| own.name == name)) {
            release_slot(forgotten.claim).await;
        }
    }
}

/// Claims a slot until [`release_slot`], and returns its position as the statement sees it.
pub(super) async fn claim(session: &mut Session, name: &str) -> Result<(Arc<Claim>, Lsn), SqlError> {
    if let Some(last) = session.slot_moves.pending.iter().rfind(|own| own.name == name) {
        return Ok((last.claim.clone(), last.position));
    }

    let claim = session.claim_slot(name).await?;
    let position = claim.slot().confirmed;
    Ok((claim, position))
}

/// Moves a claimed slot forward.
pub(super) async fn move_to(session: &mut Session, claim: &Arc<Claim>, position: Lsn) -> Result<(), SqlError> {
    if session.slot_moves.are_deferred {
        session.slot_moves.pending.push(Move { name: claim.slot().name, claim: claim.clone(), position });
        return Ok(());
    }

    session.irreversible_calls += 1;
    claim.confirm(position).await
}

/// Stores the moves if their statement has succeeded, and releases their slots. The statement may have committed, so a
/// failure is only a warning.
pub(in crate::session) async fn end_moves(session: &mut Session, has_succeeded: bool) {
    if !has_succeeded {
        return session.slot_moves.undo(0).await;
    }

    let mut latest = BTreeMap::new();
    for Move { name, claim, position } in std::mem::take(&mut session.slot_moves.pending) {
        latest.insert(name, (claim, position));
    }

    for (name, (claim, position)) in latest {
        let store = async move {
            claim.confirm(position).await?;
            release_slot(claim).await;
            Ok::<(), SqlError>(())
        };
        let cause = match tokio::time::timeout(STORE_WAIT, store).await {
            Ok(Ok(())) => continue,
            Ok(Err(error)) => error.message.clone(),
            Err(_) => "its range is unavailable".to_owned(),
        };

        let message = format!("could not advance replication slot \"{name}\" to {position}: {cause}");
        session.warning(SqlError::new(code::WARNING, message).detail("The slot may return the same changes again."));
    }
}
