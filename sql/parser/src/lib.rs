//! How a text becomes statements.
//!
//! ```text
//!   text ─ lexer ─▶ tokens ─ grammar ─▶ syntax tree ─ levels ─▶ Statement
//!          PostgreSQL's      PostgreSQL's rules,      how deep     its tree, its annotations,
//!          lexical rules     in our own grammar       it nests     its text
//! ```
//!
//! 1. [`parse()`] hands the whole text to the `lexer`, once. It joins string continuations, ends operators where PostgreSQL does, and
//!    truncates names to 63 bytes. No token is changed, moved or removed after that.
//! 2. The `grammar` reads the tokens from left to right and never goes back, so its time is linear, and the token at which it stops is
//!    the one that a syntax error names. `grammar/statement.rs` recognises every statement by its first words: **a new statement
//!    begins there**, and states its [`Properties`].
//! 3. The lexer and the grammar are Meridian's own. sqlparser supplies the syntax tree types, the token cursor (`Parser`) and a few
//!    routines: CASE, constraint timing, ASC/DESC and DISCARD. Our `Dialect` only routes their subexpressions back to our grammar.
//!    sqlparser's other routines are not used, because they accept reserved words and the syntax of other databases, and it has no
//!    hooks for names, types, FROM or the clauses of a query.
//! 4. A statement that sqlparser's tree cannot express has nodes of its own: see [`StatementKind`], [`dml`] and [`ddl`]. Queries
//!    and expressions use sqlparser's nodes, with [`Annotations`], [`BETWEEN_SYMMETRIC`] and [`ROWS_FROM`] for the rest.
//! 5. `levels` measures the tree, so that whoever walks it has room on the stack: see [`sql_error::stack`].
//!
//! | the text has | the error |
//! |---|---|
//! | what PostgreSQL does not read either | 42601, with PostgreSQL's words and position |
//! | what PostgreSQL reads and Meridian has no tree for | 0A000, by name |
//! | more levels than are followed | 54001 |
//!
//! One such error fails the whole text, before any of its statements runs.
//!
//! Knows nothing of what names mean.
//!
//! Sources: PostgreSQL 15 manual, "SQL Syntax" and "SQL Commands".

mod access_statement;
mod annotations;
mod backup_statement;
mod batch_statement;
mod call_sites;
mod changefeed_statement;
mod command;
mod connection_statement;
mod copy_statement;
mod cursor_statement;
pub mod ddl;
pub mod dml;
mod event_tag;
mod event_trigger_statement;
mod fingerprint;
mod grammar;
mod job_statement;
mod levels;
mod lexer;
mod object_statement;
mod operator_group_statement;
mod parse;
mod partition_clause;
pub mod plpgsql;
mod properties;
mod publication_statement;
mod redact;
mod region_statement;
mod routine_statement;
mod schedule_statement;
mod schema_object_statement;
mod secret_urls;
mod session_statement;
mod statement;
mod subscription_statement;
mod table_statement;
#[cfg(test)]
mod tests;
mod type_statement;
mod visit;

pub use access_statement::{
    AccessStatement, GrantClauses, GrantObjects, MembershipOptions, NamedPrivilege, PolicyClauses, RoleOption,
};
pub use annotations::{
    Annotations, BETWEEN_SYMMETRIC, Cycle, FrameExclusion, ROWS_FROM, Search, Traversal, sort_key_parts,
};
pub use backup_statement::{BackupAction, BackupOption, BackupStatement, BackupTargets, Subdirectory, TablePattern};
pub use batch_statement::BatchStatement;
pub use call_sites::{CallSite, call_sites};
pub use changefeed_statement::{ChangefeedStatement, CreateChangefeed};
pub use connection_statement::{ConnectionAction, ConnectionStatement};
pub use copy_statement::{CopyHeader, CopyOption, CopySource, CopyStatement};
pub use cursor_statement::{CursorOptions, CursorStatement, Direction};
pub use event_tag::may_fire_event_triggers;
pub use event_trigger_statement::EventTriggerStatement;
pub use fingerprint::without_constants;
pub use grammar::{select_from, select_value, syntax};
pub use job_statement::{JobAction, JobStatement};
pub use levels::check_kept;
pub use lexer::TokenCount;
pub use object_statement::{
    HeaderChange, IdentityChange, NamedPart, ObjectStatement, ObjectTarget, SequenceChange, SequenceClauses,
    StatisticsStatement,
};
pub use operator_group_statement::{MemberSyntax, OperatorGroupAction, OperatorGroupName, SlotSyntax};
pub use parse::{
    parse, parse_counted, parse_expression, parse_plpgsql, parse_type, parse_view, position_of, string_literals,
    with_standard_strings,
};
pub use partition_clause::{BoundClause, DetachMode, LinkChange, PartitionByClause, TableBase};
pub use properties::{Control, LogLevel, Properties, Right};
pub use publication_statement::{
    MemberAction, PublicationMembers, PublicationOption, PublicationStatement, PublicationTable,
};
pub use redact::{redact_secrets, redacted_statement};
pub use region_statement::{LocalityClause, RegionChange, RegionClauses, RegionReport};
pub use routine_statement::{Attribute, AttributeValue};
pub use routine_statement::{
    NewRoutine, NewTrigger, ObjectClass, ParameterSyntax, RoutineName, RoutineOption, RoutineStatement, SettingChange,
    TypeSyntax,
};
pub use schedule_statement::{CreateSchedule, ScheduleStatement};
pub use schema_object_statement::{MappingChange, ObjectChange, ObjectOption, SchemaObjectStatement};
pub use secret_urls::without_connection_url;
pub use session_statement::{Execute, Explain, Explained, Set, TransactionMode};
pub use statement::{
    ChannelStatement, Maintained, Partitioning, SessionsStatement, Statement, StatementKind, TwoPhaseAction,
    ZoneChange, ZoneTarget, walk_statement,
};
pub use subscription_statement::{SubscriptionAction, SubscriptionStatement};
pub use table_statement::{
    ExclusionConstraint, KeptQuery, NewRelation, TableChange, TableElement, TableStatement, TuningChange,
};
pub use type_statement::{AttributeChange, TypeChange, TypeStatement};
pub use visit::{Step, count_relations, for_each_expression, reads_with_query};
