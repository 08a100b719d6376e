//! Finds the statements that a client has pipelined, so that the session can execute them together.
//!
//! Their messages are only inspected here. They are handled and answered in order, like any others.

use std::collections::BTreeMap;
use std::pin::pin;
use std::sync::Arc;

use sql::Prepared;
use sql::types::row_bytes;
use tokio::io::{AsyncRead, AsyncWrite};

use super::{Connection, Failure, decode_parameters, watched};
use crate::wire::{Bind, Frontend};

/// A limit on the decoded parameters of a group, which can be much larger than their messages.
const PARAMETER_BYTES_MAX: usize = 1 << 20;

impl<S: AsyncRead + AsyncWrite + Unpin + Send> Connection<S> {
    /// Offers the session up to `count` of the next statements.
    pub(super) async fn execute_ahead(&mut self, count: usize) -> Result<(), Failure> {
        // An open portal must not see later writes.
        if !self.portals.names_where(|portal| !portal.is_finished()).is_empty() {
            return Ok(());
        }

        let mut statements = Vec::new();
        let mut hold = self.session.memory().nothing();
        for (prepared, bind) in self.pipelined(count) {
            let params = match self.read_within_limits(|types| decode_parameters(&bind, &prepared.params, types)) {
                Ok(params) => params,
                Err(error) if error.code == sql::code::QUERY_CANCELED => return Err(error.into()),
                Err(_) => break,
            };
            if hold.bytes() > PARAMETER_BYTES_MAX || hold.grow(2 * row_bytes(&params)).is_err() {
                break;
            }
            statements.push((prepared, params));
        }

        let cancel = self.begin_cancellable();
        let options = self.options(false, &cancel);
        let result = watched(&mut self.framed, &cancel, pin!(self.session.execute_ahead(statements, &options))).await;
        self.end_cancellable();
        Ok(result?)
    }

    /// The next statements that are bound to the unnamed portal and executed once, up to any other use of the protocol.
    fn pipelined(&self, count: usize) -> Vec<(Arc<Prepared>, Bind)> {
        let mut statements = Vec::new();
        let mut bound = None;
        // The statements that upcoming Parse messages will create as copies of the unnamed one.
        let mut copies = BTreeMap::new();

        for message in self.framed.peek_messages() {
            match (message, bound.take()) {
                (Frontend::Describe(_) | Frontend::Flush, pending) => bound = pending,
                (Frontend::Parse(parse), None) => match self.session.prepared("") {
                    Ok(unnamed) if *unnamed.statement.text == *parse.query && parse.types == self.unnamed_types => {
                        copies.insert(parse.name, unnamed);
                    }
                    _ => break,
                },
                (Frontend::Bind(bind), None) if bind.portal.is_empty() && statements.len() < count => {
                    bound = Some(bind)
                }
                (Frontend::Execute { portal, max_rows }, Some(bind)) if portal.is_empty() => {
                    match copies.get(&bind.statement).cloned().or_else(|| self.session.prepared(&bind.statement).ok()) {
                        Some(prepared) if prepared.may_execute_ahead(max_rows > 0) => statements.push((prepared, bind)),
                        _ => break,
                    }
                }
                _ => break,
            }
        }
        statements
    }
}
