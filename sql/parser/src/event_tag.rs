//! The command tags by which event triggers fire.

use crate::{AccessStatement, ObjectClass, ObjectStatement, ObjectTarget, StatementKind, TableStatement};

impl StatementKind {
    /// Its command tag, if it fires event triggers. DDL on objects of the cluster and on event triggers does not.
    pub fn event_tag(&self) -> Option<String> {
        let fires = match self {
            StatementKind::Table(table) if matches!(&**table, TableStatement::CreateAs { new, .. } if new.is_select_into) =>
            {
                return Some("SELECT INTO".to_owned());
            }
            StatementKind::Table(_) | StatementKind::Type(_) | StatementKind::CreateSchema { .. } => true,
            StatementKind::Object(statement) => match &**statement {
                ObjectStatement::Comment { target, .. } => {
                    !matches!(target, ObjectTarget::Named("database" | "event trigger", _) | ObjectTarget::Role(_))
                }
                ObjectStatement::Access(AccessStatement::Privileges { class, .. }) => {
                    !matches!(class, ObjectClass::Database | ObjectClass::Parameter)
                }
                _ => true,
            },
            _ => false,
        };
        Some(self.command()).filter(|tag| fires && may_fire_event_triggers(tag) == Some(true))
    }
}

/// The kinds of objects that PostgreSQL can create, alter and drop within a database.
const LOCAL_KINDS: &str = "ACCESS METHOD,AGGREGATE,CAST,COLLATION,CONVERSION,DOMAIN,EXTENSION,FOREIGN DATA WRAPPER,\
    FOREIGN TABLE,FUNCTION,INDEX,LANGUAGE,MATERIALIZED VIEW,OPERATOR,OPERATOR CLASS,OPERATOR FAMILY,POLICY,PROCEDURE,\
    PUBLICATION,ROUTINE,RULE,SCHEMA,SEQUENCE,SERVER,STATISTICS,SUBSCRIPTION,TABLE,TEXT SEARCH CONFIGURATION,\
    TEXT SEARCH DICTIONARY,TEXT SEARCH PARSER,TEXT SEARCH TEMPLATE,TRANSFORM,TRIGGER,TYPE,USER MAPPING,VIEW";
const SHARED_KINDS: &str = "DATABASE,EVENT TRIGGER,ROLE,TABLESPACE";

/// The other tags that fire event triggers, and those that do not.
const FIRING_TAGS: &str = "ALTER DEFAULT PRIVILEGES,ALTER LARGE OBJECT,COMMENT,CREATE TABLE AS,DROP OWNED,GRANT,\
    IMPORT FOREIGN SCHEMA,REFRESH MATERIALIZED VIEW,REINDEX,REVOKE,SECURITY LABEL,SELECT INTO";
const SILENT_TAGS: &str = "ALTER SYSTEM,ANALYZE,BEGIN,CALL,CHECKPOINT,CLOSE,CLUSTER,COMMIT,COPY,DEALLOCATE,DELETE,DISCARD,\
    DO,EXECUTE,EXPLAIN,FETCH,GRANT ROLE,INSERT,LISTEN,LOAD,LOCK TABLE,MERGE,MOVE,NOTIFY,PREPARE,REASSIGN OWNED,RELEASE,\
    RESET,REVOKE ROLE,ROLLBACK,SAVEPOINT,SELECT,SET,SHOW,TRUNCATE TABLE,UNLISTEN,UPDATE,VACUUM";

/// Whether commands with a tag, in capitals, can fire event triggers. `None` if there is no such tag.
pub fn may_fire_event_triggers(tag: &str) -> Option<bool> {
    let kind = ["CREATE ", "ALTER ", "DROP "].iter().find_map(|verb| tag.strip_prefix(verb));
    let is_among = |tags: &str, kinds: &str| {
        tags.split(',').any(|known| known == tag) || kinds.split(',').any(|known| Some(known) == kind)
    };
    if is_among(FIRING_TAGS, LOCAL_KINDS) { Some(true) } else { is_among(SILENT_TAGS, SHARED_KINDS).then_some(false) }
}
