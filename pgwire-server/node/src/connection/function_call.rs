//! The FunctionCall message, by which drivers use large objects. It runs as a query of that one call.

use std::pin::pin;

use sql::types::{self, Datum, PgType};
use sql::{CancelToken, Outcome, SqlError, Statement};
use tokio::io::{AsyncRead, AsyncWrite};

use super::{Connection, Failure, PROTOCOL_VIOLATION, watched};
use crate::wire::{FunctionCall, backend};

impl<S: AsyncRead + AsyncWrite + Unpin + Send> Connection<S> {
    /// Calls a function, in a transaction of its own unless a block is open.
    pub(super) async fn function_call(&mut self, call: FunctionCall) -> Result<(), Failure> {
        let (text, types) = self.session.function_call(call.function)?;
        let params = self.call_arguments(&call, &types)?;
        let statement = self.parse_text(text).await?.pop().unwrap_or_else(Statement::empty);
        self.session.trace_statement(&statement);

        let cancel = self.begin_cancellable();
        let result = self.call_value(&statement, &types, params, &cancel).await;
        self.end_cancellable();
        self.drop_closed_portals();
        let value = result.and_then(|(value, ty, typmod)| self.encode_result(&value, ty, typmod, call.is_binary))?;

        self.session.sync().await?;
        self.send_notices();
        backend::in_place(self.framed.outgoing(), b'V', |out| {
            out.extend_from_slice(&value.as_ref().map_or(-1, |bytes| bytes.len() as i32).to_be_bytes());
            out.extend_from_slice(value.as_deref().unwrap_or_default());
            Ok::<_, SqlError>(())
        })?;
        Ok(self.ready().await?)
    }

    fn call_arguments(&self, call: &FunctionCall, types: &[PgType]) -> Result<Vec<Datum>, SqlError> {
        let (count, formats) = (call.arguments.len(), &call.formats);
        let violation = |text| SqlError::new(PROTOCOL_VIOLATION, format!("function call message contains {text}"));
        if count != types.len() {
            return Err(violation(format!("{count} arguments but function requires {}", types.len())));
        }
        if formats.len() > 1 && formats.len() != count {
            return Err(violation(format!("{} argument formats but {count} arguments", formats.len())));
        }

        let view = self.session.view();
        let decode = |(at, (value, ty)): (usize, (&Option<bytes::Bytes>, &PgType))| {
            let is_binary = formats.get(at).or(formats.first()) == Some(&1);
            value.as_ref().map_or(Ok(Datum::Null), |bytes| types::decode(bytes, is_binary, *ty, -1, &view.types))
        };
        let options = self.options(false, &CancelToken::default());
        self.session.compute(&options, || call.arguments.iter().zip(types).enumerate().map(decode).collect())
    }

    /// The value of the query, with its type and type modifier.
    async fn call_value(
        &mut self,
        statement: &Statement,
        types: &[PgType],
        params: Vec<Datum>,
        cancel: &CancelToken,
    ) -> Result<(Datum, PgType, i32), Failure> {
        if self.needs_admission(statement) {
            Box::pin(self.wait_for_admission(cancel)).await?;
        }

        let (options, types) = (self.options(true, cancel), Vec::from_iter(types.iter().copied().map(Some)));
        let prepared =
            watched(&mut self.framed, cancel, pin!(self.session.prepare(statement, &types, &options))).await?;
        if !self.portals.is_empty() {
            Box::pin(self.ready_portals_for(&prepared, cancel)).await?;
        }

        let outcome = watched(&mut self.framed, cancel, pin!(self.session.execute(&prepared, params, options))).await?;
        let Outcome::Rows { columns, mut rows, .. } = outcome else {
            return Err(SqlError::internal("a function call has no result").into());
        };
        let mut value = Datum::Null;
        while let Some(batch) = watched(&mut self.framed, cancel, pin!(rows.next())).await? {
            value = batch.into_iter().flatten().next().unwrap_or(value);
        }
        Ok((value, columns[0].ty, columns[0].typmod))
    }

    fn encode_result(
        &self,
        value: &Datum,
        ty: PgType,
        typmod: i32,
        is_binary: bool,
    ) -> Result<Option<Vec<u8>>, Failure> {
        if value.is_null() {
            return Ok(None);
        }

        let (view, options) = (self.session.timeless_view(), self.options(false, &CancelToken::default()));
        let encoding = view.types.style.encoding;
        let mut bytes = Vec::new();
        self.session.format_result(&options, || {
            if is_binary {
                return types::encode_binary(value, ty, typmod, encoding, &mut bytes);
            }
            let mut text = String::new();
            types::format_text(value, ty, typmod, &view.types, &mut text);
            encoding.encode(&text).map(|encoded| bytes.extend_from_slice(&encoded))
        })?;
        Ok(Some(bytes))
    }
}
