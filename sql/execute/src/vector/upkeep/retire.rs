//! Removes draining leaves once no writer can still add to them (`vector_entry_is_reachable`).
//!
//! ```text
//!   the leaf drains in epoch e ─▶ e + 1 begins ─▶ grace ─▶ the fence of e is free, and is closed ─▶ last drain ─▶ removed
//! ```
//!
//! A writer that chose the leaf has read an epoch up to `e`. It has either ended when that is closed, or fails to commit.

use std::sync::Arc;

use txn::{LockStrength, ReadKind, ScanRequest, Transaction};

use super::edit::Editor;
use super::mover::Mover;
use super::{Organizer, Step, Task};
use crate::vector::records::{decode_epoch, encode_epoch};
use crate::vector::tree::Tree;
use crate::vector::{Result, corrupt};
use crate::vector_state::keys::{NodeId, TreeKeys};

/// Takes the steps that are possible now. The returned tasks include itself if leaves are left.
pub(super) async fn run(organizer: &Organizer<'_>, keys: &TreeKeys) -> Result<Vec<Task>> {
    let (cache, database) = (&organizer.resources.vectors, &organizer.resources.database);
    let transaction = organizer.begin()?;
    let draining = draining_leaves(&transaction, keys).await?;
    let head = Tree::open(&transaction, cache, keys.clone()).await?.head;
    let Some(head) = head.filter(|_| !draining.is_empty()) else { return Ok(Vec::new()) };
    drop(transaction);

    let is_past_grace = database.now()?.minus(organizer.grace).wall_ns >= head.epoch_start_ns;
    let is_previous_closed = match head.epoch.checked_sub(1) {
        Some(previous) => is_past_grace && organizer.transact(|own| close(own, keys, previous)).await?,
        None => true,
    };

    let (mut mover, mut is_finished) = (Mover::new(organizer, keys), true);
    for (leaf, epoch) in &draining {
        if is_previous_closed && *epoch < head.epoch {
            let removal = async {
                mover.drain(*leaf).await?;
                organizer.transact(|own| remove_if_empty(organizer, own, keys, *leaf)).await
            };
            is_finished &= match removal.await {
                Err(error) if error.code == sql_error::code::LOCK_NOT_AVAILABLE => false,
                is_removed => is_removed?,
            };
        } else {
            is_finished = false;
        }
    }

    if is_previous_closed && draining.iter().any(|(_, epoch)| *epoch == head.epoch) {
        let end_epoch = |transaction: Arc<Transaction>| async move {
            Editor::open(&transaction, cache, keys).await?.end_epoch(head.epoch, database.now()?.wall_ns).await
        };
        organizer.transact(end_epoch).await?;
    }

    let mut tasks = mover.into_tasks();
    tasks.extend((!is_finished).then(|| Task::on(keys, Step::Retire)));
    Ok(tasks)
}

/// Each with the epoch in which it began to drain.
async fn draining_leaves(transaction: &Transaction, keys: &TreeKeys) -> Result<Vec<(NodeId, u64)>> {
    let request = ScanRequest { kind: ReadKind::Unverified, ..keys.all_draining() };
    let prefix_length = request.start.len();

    let (mut leaves, mut rest) = (Vec::new(), Some(request));
    while let Some(request) = rest {
        let page = transaction.scan(&request).await?;
        for row in &page.rows {
            let leaf = NodeId::from_bytes(&row.key[prefix_length..]).ok_or_else(|| corrupt("a leaf has no ID"))?;
            leaves.push((leaf, decode_epoch(&row.value)?));
        }
        rest = page.resume.map(|span| request.resumed(span));
    }
    Ok(leaves)
}

/// Closes an epoch, unless one of its writers is still open. Returns whether it is closed.
async fn close(transaction: Arc<Transaction>, keys: &TreeKeys, epoch: u64) -> Result<bool> {
    let fence = keys.fence(epoch);
    let closed = transaction.get(fence.clone(), LockStrength::None).await?;
    if closed.as_deref().map(decode_epoch).transpose()?.is_some_and(|closed| closed >= epoch) {
        return Ok(true);
    }

    let is_free = transaction.try_upgrade_locks(std::slice::from_ref(&fence)).await?;
    if is_free {
        transaction.put(fence, encode_epoch(epoch)).await?;
    }
    Ok(is_free)
}

async fn remove_if_empty(
    organizer: &Organizer<'_>,
    transaction: Arc<Transaction>,
    keys: &TreeKeys,
    leaf: NodeId,
) -> Result<bool> {
    let mut rest = Some(ScanRequest { max_rows: 1, ..keys.entries(leaf) });
    while let Some(request) = rest {
        let page = transaction.scan(&request).await?;
        if !page.rows.is_empty() {
            return Ok(false);
        }
        rest = page.resume.map(|span| request.resumed(span));
    }

    Editor::open(&transaction, &organizer.resources.vectors, keys).await?.remove_leaf(leaf).await.map(|()| true)
}
