//! SHOW, and Meridian's statements about the cluster as a whole.
//!
//! ```text
//!   CHECK REPLICAS [FROM [TABLE] t]                           CHECK TABLE t
//!   SET CLUSTER SETTING a.b.c {= | TO} {value | DEFAULT}      RESET CLUSTER SETTING a.b.c
//!   SHOW CLUSTER SETTING a.b.c                                SHOW [ALL] CLUSTER SETTINGS
//!   SHOW {CLUSTER | NODES | CLOCK}                            SHOW RANGE n WHY
//!   SHOW {SESSIONS | TRANSACTIONS | LOCKS | HOT KEYS | CONFLICTS | TRACES | TRACE ['id']}
//!   SHOW [HOT] RANGES [FROM t] [IN LOCALITY '…']              SHOW CREATE [TABLE] t
//!   SHOW {TABLES | SCHEMAS | DATABASES | INDEXES | COLUMNS | SEQUENCES | USERS | ROLES} [FROM t]
//!   SHOW {setting | ALL}
//! ```

use sqlparser::ast::ObjectName;

use super::{Grammar, Result};
use crate::lexer::{NUMBER, is_word};
use crate::statement::{SessionsStatement, StatementKind};

/// What SHOW lists.
const LISTS: [&str; 8] = ["tables", "schemas", "databases", "indexes", "columns", "sequences", "users", "roles"];

impl Grammar<'_, '_> {
    /// `CHECK …`.
    pub(super) fn check(&mut self) -> Result<StatementKind> {
        if self.take("check table") {
            return Ok(StatementKind::CheckTable { table: self.qualified_name()? });
        }
        self.expect("check replicas")?;
        let table = self.behind("from", |grammar| {
            grammar.take("table");
            grammar.qualified_name()
        })?;
        Ok(StatementKind::CheckReplicas { table })
    }

    /// `SET CLUSTER SETTING …`, `RESET CLUSTER SETTING …`.
    pub(super) fn set_cluster_setting(&mut self) -> Result<StatementKind> {
        let is_reset = self.advance() == "reset";
        self.expect("cluster setting")?;
        let name = self.dotted_name()?;
        if is_reset {
            return Ok(StatementKind::SetClusterSetting { name, value: None });
        }
        self.expect(if self.at("to") { "to" } else { "=" })?;
        Ok(StatementKind::SetClusterSetting { name, value: self.text_or_default()? })
    }

    fn trace_id(&mut self) -> Result<Option<u128>> {
        if !self.at(crate::lexer::STRING) {
            return Ok(None);
        }
        let text = self.string()?;
        let is_id = text.len() == 32 && text.bytes().all(|digit| digit.is_ascii_hexdigit());
        match u128::from_str_radix(&text, 16) {
            Ok(id) if is_id => Ok(Some(id)),
            _ => Err(sql_error::SqlError::new(
                sql_error::code::INVALID_PARAMETER_VALUE,
                "a trace ID has 32 hexadecimal digits",
            )
            .hint("SHOW TRACES lists the IDs.")),
        }
    }

    /// `SHOW …`.
    pub(super) fn show(&mut self) -> Result<StatementKind> {
        self.advance();
        Ok(match (self.peek(), self.peek_nth(1)) {
            (_, ".") => self.show_setting()?,
            ("zone" | "critical" | "partitions", next) if is_word(next) => self.show_placement()?,
            ("regions", _) | ("survival", "goal") | ("super", "regions") => {
                StatementKind::ShowRegions(self.region_report()?)
            }
            ("all", "zone") => self.show_placement()?,
            ("all", "cluster") | ("cluster", "settings") => {
                self.take("all");
                self.expect("cluster settings").map(|()| StatementKind::ShowClusterSettings { name: None })?
            }
            _ if self.take("cluster setting") => StatementKind::ShowClusterSettings { name: Some(self.dotted_name()?) },
            _ if self.take("cluster") => StatementKind::ShowCluster,
            _ if self.take("unavailable ranges") => StatementKind::ShowUnavailableRanges,
            _ if self.take("clock") => StatementKind::ShowClock,
            _ if self.take("time zone rules") => StatementKind::ShowTimeZoneRules,
            _ if self.take("diagnostics") => StatementKind::ShowDiagnostics,
            _ if self.take("nodes") => StatementKind::ShowNodes,
            _ if self.take("sessions") => StatementKind::Sessions(SessionsStatement::ShowSessions),
            _ if self.take("locks") => StatementKind::Sessions(SessionsStatement::ShowLocks),
            _ if self.take("hot keys") => StatementKind::Sessions(SessionsStatement::ShowHotKeys),
            _ if self.take("conflicts") => StatementKind::Sessions(SessionsStatement::ShowConflicts),
            _ if self.take("traces") => StatementKind::Sessions(SessionsStatement::ShowTraces),
            _ if self.take("trace") => StatementKind::Sessions(SessionsStatement::ShowTrace(self.trace_id()?)),
            _ if self.take("transactions") => StatementKind::Sessions(SessionsStatement::ShowTransactions),
            _ if self.take("all") => StatementKind::ShowSetting { name: "all".to_owned() },
            ("range", NUMBER) => {
                self.advance();
                let range_id = self.integer()?;
                self.expect("why").map(|()| StatementKind::ExplainRange { range_id })?
            }
            ("ranges" | "range" | "hot", _) => {
                let hot = self.advance() == "hot";
                if hot {
                    self.expect("ranges")?;
                }
                let table = self.shown_object()?;
                let locality =
                    self.behind("in", |grammar| grammar.expect("locality").and_then(|()| grammar.string()))?;
                StatementKind::ShowRanges { table, locality, hot }
            }
            _ if self.take("create") => {
                self.take("table");
                StatementKind::ShowObjects { what: "create", table: Some(self.qualified_name()?) }
            }
            _ => match self.choose(LISTS.map(|what| (what, what))).or_else(|| self.choose([("index", "indexes")])) {
                Some(what) => StatementKind::ShowObjects { what, table: self.shown_object()? },
                None => self.show_setting()?,
            },
        })
    }

    fn show_setting(&mut self) -> Result<StatementKind> {
        Ok(StatementKind::ShowSetting { name: in_lower_case(&self.setting_name()?) })
    }

    /// `[{FROM | FOR} [TABLE | INDEX | DATABASE] name]`.
    fn shown_object(&mut self) -> Result<Option<ObjectName>> {
        if !self.take("from") && !self.take("for") {
            return Ok(None);
        }
        let _ = self.take("table") || self.take("index") || self.take("database");
        self.qualified_name().map(Some)
    }

    /// The name of a cluster setting, or of a zone's variable.
    pub(super) fn dotted_name(&mut self) -> Result<String> {
        let first = self.label()?;
        Ok(in_lower_case(&self.qualified_from(first)?))
    }

    /// Its value: text, a number, or a word; `None` for DEFAULT.
    pub(super) fn text_or_default(&mut self) -> Result<Option<String>> {
        if self.take("default") {
            return Ok(None);
        }
        Ok(Some(if self.category().is_some() { self.label()?.value } else { self.option_text()? }))
    }
}

fn in_lower_case(name: &ObjectName) -> String {
    let parts = name.0.iter().filter_map(|part| part.as_ident());
    parts.map(|part| part.value.to_lowercase()).collect::<Vec<_>>().join(".")
}
