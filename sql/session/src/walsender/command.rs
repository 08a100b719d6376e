//! Parses replication commands, whose grammar is separate from SQL's.

use std::sync::Arc;

use sql_changes::Lsn;
use sql_context::names::truncated;
use sql_context::settings::boolean;
use sql_decoding::PluginOption;
use sql_error::{SqlError, code};
use sql_types::identifiers::leading_name;

/// A command of the replication protocol. `SHOW` is not one, because SQL has it too.
#[derive(Debug)]
pub struct ReplicationCommand {
    pub(crate) text: Arc<str>,
    pub(crate) action: Action,
}

#[derive(Debug, PartialEq)]
pub(crate) enum Action {
    IdentifySystem,
    CreateSlot { name: String, is_temporary: bool, plugin: String, snapshot: SnapshotAction },
    DropSlot { name: String, waits: bool },
    AlterSlot { name: String },
    ReadSlot { name: String },
    Start { name: String, start: Lsn, options: Vec<PluginOption> },
}

/// What becomes of a new slot's snapshot.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum SnapshotAction {
    Export,
    Use,
    Nothing,
}

impl ReplicationCommand {
    /// `None` if the text does not begin with the name of such a command, and so is SQL.
    ///
    /// # Errors
    /// 42601; 0A000 for physical replication and two-phase decoding.
    pub fn parse(text: &str) -> Result<Option<Self>, SqlError> {
        let mut parser = Parser(text);
        let action = match parser.word().as_deref() {
            Some("identify_system") => Action::IdentifySystem,
            Some("create_replication_slot") => parser.create_slot()?,
            Some("drop_replication_slot") => Action::DropSlot { name: parser.name()?, waits: parser.take_word("wait") },
            Some("alter_replication_slot") => parser.alter_slot()?,
            Some("read_replication_slot") => Action::ReadSlot { name: parser.name()? },
            Some("start_replication") => parser.start()?,
            Some("base_backup" | "timeline_history" | "upload_manifest") => return Err(Self::physical()),
            _ => return Ok(None),
        };

        parser.take(';');
        if !parser.0.trim_start().is_empty() {
            return Err(parser.unexpected());
        }
        Ok(Some(ReplicationCommand { text: text.into(), action }))
    }

    /// The refusal of physical replication.
    pub fn physical() -> SqlError {
        SqlError::unsupported("physical replication")
            .hint("Use logical replication, with replication=database in the connection string, or BACKUP.")
    }
}

/// The text that is left.
struct Parser<'t>(&'t str);

impl Parser<'_> {
    fn create_slot(&mut self) -> Result<Action, SqlError> {
        let name = self.name()?;
        let is_temporary = self.take_word("temporary");
        if self.take_word("physical") {
            return Err(ReplicationCommand::physical());
        } else if !self.take_word("logical") {
            return Err(self.unexpected());
        }
        let plugin = self.name()?;

        let mut options = self.options()?;
        if options.is_empty() {
            options.extend(std::iter::from_fn(|| self.legacy_option()));
        }
        let snapshot = match slot_options(&options, true)? {
            None | Some("export") => SnapshotAction::Export,
            Some("use") => SnapshotAction::Use,
            Some("nothing") => SnapshotAction::Nothing,
            Some(other) => {
                let message =
                    format!("unrecognized value for CREATE_REPLICATION_SLOT option \"snapshot\": \"{other}\"");
                return Err(SqlError::new(code::INVALID_PARAMETER_VALUE, message));
            }
        };
        Ok(Action::CreateSlot { name, is_temporary, plugin, snapshot })
    }

    /// An option in the syntax of PostgreSQL 14 and earlier.
    fn legacy_option(&mut self) -> Option<PluginOption> {
        let known = [
            ("export_snapshot", "snapshot", "export"),
            ("use_snapshot", "snapshot", "use"),
            ("noexport_snapshot", "snapshot", "nothing"),
            ("two_phase", "two_phase", "true"),
        ];
        let (_, name, value) = known.into_iter().find(|(word, ..)| self.take_word(word))?;
        Some((name.to_owned(), Some(value.to_owned())))
    }

    fn alter_slot(&mut self) -> Result<Action, SqlError> {
        let name = self.name()?;
        let options = self.options()?;
        if options.is_empty() {
            return Err(self.unexpected());
        }
        slot_options(&options, false)?;
        Ok(Action::AlterSlot { name })
    }

    fn start(&mut self) -> Result<Action, SqlError> {
        let name = self.take_word("slot").then(|| self.name()).transpose()?;
        if !self.take_word("logical") {
            let is_physical = self.take_word("physical") || self.lsn().is_some();
            return Err(if is_physical { ReplicationCommand::physical() } else { self.unexpected() });
        }

        let (name, start) = name.zip(self.lsn()).ok_or_else(|| self.unexpected())?;
        Ok(Action::Start { name, start, options: self.options()? })
    }

    /// `[(name [value], …)]`.
    fn options(&mut self) -> Result<Vec<PluginOption>, SqlError> {
        let mut options = Vec::new();
        if !self.take('(') {
            return Ok(options);
        }
        loop {
            options.push((self.name()?, self.string().or_else(|| self.name().ok())));
            if self.take(')') {
                return Ok(options);
            } else if !self.take(',') {
                return Err(self.unexpected());
            }
        }
    }

    fn lsn(&mut self) -> Option<Lsn> {
        let (high, rest) = self.0.trim_start().split_once('/')?;
        let (low, rest) = rest.split_at(rest.find(|next: char| !next.is_ascii_hexdigit()).unwrap_or(rest.len()));
        let half = |digits: &str| u32::from_str_radix(digits, 16).ok().map(u64::from);

        let lsn = Lsn(half(high)? << 32 | half(low)?);
        self.0 = rest;
        Some(lsn)
    }

    fn string(&mut self) -> Option<String> {
        // A doubled quote ends one piece and starts the next.
        let (mut pieces, mut rest) = (Vec::new(), self.0.trim_start());
        while let Some(quoted) = rest.strip_prefix('\'') {
            let (piece, after) = quoted.split_once('\'')?;
            pieces.push(piece);
            rest = after;
        }
        self.0 = rest;
        (!pieces.is_empty()).then(|| pieces.join("'"))
    }

    fn name(&mut self) -> Result<String, SqlError> {
        let is_part = |next: char| next.is_ascii_alphanumeric() || matches!(next, '_' | '$') || !next.is_ascii();
        let found = leading_name(self.0.trim_start(), is_part).filter(|(name, _)| !name.is_empty());
        let (name, rest) = found.ok_or_else(|| self.unexpected())?;
        self.0 = rest;
        Ok(truncated(&name).to_owned())
    }

    /// An unquoted name, in lower case.
    fn word(&mut self) -> Option<String> {
        if self.0.trim_start().starts_with('"') { None } else { self.name().ok() }
    }

    fn take_word(&mut self, word: &str) -> bool {
        let mut ahead = Parser(self.0);
        let is_next = ahead.word().is_some_and(|next| next == word);
        if is_next {
            self.0 = ahead.0;
        }
        is_next
    }

    fn take(&mut self, symbol: char) -> bool {
        self.0.trim_start().strip_prefix(symbol).inspect(|rest| self.0 = rest).is_some()
    }

    fn unexpected(&self) -> SqlError {
        SqlError::syntax(match self.0.split_whitespace().next() {
            Some(next) => format!("syntax error at or near \"{}\"", truncated(next)),
            None => "syntax error at end of input".to_owned(),
        })
    }
}

/// Checks the options of a slot, and returns the value of `snapshot`.
fn slot_options(options: &[PluginOption], is_new: bool) -> Result<Option<&str>, SqlError> {
    let mut snapshot = None;
    for (index, (name, value)) in options.iter().enumerate() {
        if options[..index].iter().any(|(earlier, _)| earlier == name) {
            return Err(SqlError::syntax("conflicting or redundant options"));
        }
        let is_on = || value.as_deref().map_or(Ok(true), |value| boolean(name, value));
        match name.as_str() {
            "snapshot" if is_new => snapshot = Some(value.as_deref().unwrap_or_default()),
            "two_phase" if is_on()? => return Err(SqlError::unsupported("two-phase decoding")),
            "two_phase" => {}
            // Every slot survives the loss of a node.
            "failover" => _ = is_on()?,
            _ => return Err(SqlError::syntax(format!("unrecognized option: {name}"))),
        }
    }
    Ok(snapshot)
}

#[cfg(test)]
mod tests;
