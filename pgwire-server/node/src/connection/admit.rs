//! Takes a connection's statements through [admission control](crate::admission).

use std::pin::pin;

use sql::{CancelToken, SqlError, Statement};
use tokio::io::{AsyncRead, AsyncWrite};

use super::{Connection, watched};
use crate::admission::{Claimant, Patience};

impl<S: AsyncRead + AsyncWrite + Unpin + Send> Connection<S> {
    /// Whether a statement must [wait for admission](Self::wait_for_admission). If it continues a transaction, renews the slot.
    pub(super) fn needs_admission(&mut self, statement: &Statement) -> bool {
        self.session.share().note_delay(self.shared.admission.load.scheduler_delay());
        if self.session.starts_new_work(statement) {
            self.ticket = None;
            return self.shared.admission.needs_ticket();
        }

        if let Some(ticket) = &self.ticket {
            ticket.renew();
        }
        false
    }

    /// # Errors
    /// 53000, 57014, 25P04.
    pub(super) async fn wait_for_admission(&mut self, cancel: &CancelToken) -> Result<(), SqlError> {
        let _span = traces::span!("admission wait");
        let role = Claimant::of(self.session.share());
        let admitted = pin!(
            self.shared
                .admission
                .clone()
                .admit(role, Patience::of(&self.session.timeouts(), self.session.share().statement_time()))
        );
        let mut deadline = self.session.deadline(&self.options(false, cancel));
        self.ticket = Some(watched(&mut self.framed, cancel, pin!(deadline.hold(cancel, admitted))).await?);
        Ok(())
    }
}
