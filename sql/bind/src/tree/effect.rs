//! The built-in functions that the executor computes itself.

use sql_types::{Field, PgType};

/// The functions that need more of the node than a row's values.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Effect {
    /// `nextval`.
    NextVal,
    /// The same for an identity column, which needs no privilege.
    NextIdentity,
    /// `setval`.
    SetVal,
    /// `currval`.
    CurrVal,
    /// `lastval`.
    LastVal,
    /// `pg_sequence_last_value`: NULL for a sequence that was not drawn from.
    SequenceLastValue,
    /// `is_called` of a sequence that is read like a table. The second argument says that SELECT on it has been checked.
    SequenceIsCalled,
    /// The same for `last_value`, which is the first value until then.
    SequenceValue,
    /// `pg_get_sequence_data`: both columns as a row.
    SequenceData,
    /// `pg_sleep`, `pg_sleep_for` and `pg_sleep_until`.
    Sleep,
    /// `clock_timestamp`.
    ClockTimestamp,
    /// `pg_cancel_backend`.
    CancelBackend,
    /// `pg_terminate_backend`.
    TerminateBackend,
    /// `pg_blocking_pids`.
    BlockingPids,
    /// `pg_relation_size` and the other size functions.
    Size(sql_catalog::pg_catalog::SizeFunction),
    /// In a historical read, whether a row passes its table's policies at the present time too. The arguments are an
    /// ignored column, the OIDs of the table and of the role, and the row.
    CurrentPolicy,
    /// `pg_stat_get_numscans` and the other functions that read a counter.
    Statistic(sql_catalog::pg_catalog::StatisticsFunction),
    /// `pg_notify`.
    Notify,
    /// `pg_notification_queue_usage`.
    NotificationUsage,
    /// `pg_export_snapshot`.
    ExportSnapshot,
    /// A function of transaction IDs.
    Transaction(TransactionFunction),
    /// `setseed`.
    SetSeed,
    /// `pg_reload_conf`.
    ReloadConfig,
    /// `pg_stat_statements_reset`.
    ResetStatements,
    /// `pg_stat_reset` and `pg_stat_reset_single_*_counters`.
    ResetCounters,
    /// `pg_advisory_lock` and its kin.
    Advisory(Advisory),
    /// `query_to_xml` and `table_to_xml`, whose query the session executes.
    QueryToXml,
    /// A function that the session executes.
    Session(sql_catalog::pg_catalog::SessionFunction),
}

impl Effect {
    /// The fields of the result of [`Effect::SequenceData`].
    pub fn sequence_fields() -> std::sync::Arc<[Field]> {
        let fields = [("last_value", PgType::Int8), ("is_called", PgType::Bool)];
        fields.map(|(name, ty)| Field { name: name.to_owned(), ty: ty.into() }).into()
    }
}

/// The functions of transaction IDs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TransactionFunction {
    /// `pg_current_xact_id` and `txid_current`.
    Id,
    /// The same, but NULL in a transaction that has neither written nor asked for its ID.
    IdIfAssigned,
    /// `pg_current_snapshot` and `txid_current_snapshot`.
    Snapshot,
    /// `pg_xact_status` and `txid_status`.
    Status,
    /// `age(xid)`.
    Age,
    /// Stands around a value that takes a row's `xmin` for a transaction ID. It fails unless that value is NULL.
    RefuseXmin,
}

impl TransactionFunction {
    /// Its name in plans.
    pub fn name(self) -> &'static str {
        match self {
            TransactionFunction::Id => "pg_current_xact_id",
            TransactionFunction::IdIfAssigned => "pg_current_xact_id_if_assigned",
            TransactionFunction::Snapshot => "pg_current_snapshot",
            TransactionFunction::Status => "pg_xact_status",
            TransactionFunction::Age => "age",
            TransactionFunction::RefuseXmin => "refuse_xmin",
        }
    }
}

/// What is done to an advisory lock.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[allow(missing_docs, reason = "the fields are the words in the functions' names")]
pub enum Advisory {
    /// It is taken; where that is only tried, without waiting.
    Lock { scope: AdvisoryScope, is_shared: bool, is_tried: bool },
    /// The session gives it up once.
    Unlock { is_shared: bool },
    /// The session gives up all.
    UnlockAll,
}

/// For how long an advisory lock is held.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AdvisoryScope {
    /// Until it is unlocked.
    Session,
    /// Until the transaction ends.
    Transaction,
}

impl Advisory {
    /// What the function of this name does.
    pub fn named(name: &str) -> Option<Advisory> {
        let (name, is_shared) = name.strip_suffix("_shared").map_or((name, false), |name| (name, true));
        let lock = |scope, is_tried| Some(Advisory::Lock { scope, is_shared, is_tried });
        match name {
            "pg_advisory_lock" => lock(AdvisoryScope::Session, false),
            "pg_try_advisory_lock" => lock(AdvisoryScope::Session, true),
            "pg_advisory_xact_lock" => lock(AdvisoryScope::Transaction, false),
            "pg_try_advisory_xact_lock" => lock(AdvisoryScope::Transaction, true),
            "pg_advisory_unlock" => Some(Advisory::Unlock { is_shared }),
            "pg_advisory_unlock_all" if !is_shared => Some(Advisory::UnlockAll),
            _ => None,
        }
    }

    /// The name of its function.
    pub fn name(self) -> String {
        let word = |is_there: bool, word: &'static str| if is_there { word } else { "" };
        match self {
            Advisory::Lock { scope, is_shared, is_tried } => {
                let xact = word(scope == AdvisoryScope::Transaction, "xact_");
                format!("pg_{}advisory_{xact}lock{}", word(is_tried, "try_"), word(is_shared, "_shared"))
            }
            Advisory::Unlock { is_shared } => format!("pg_advisory_unlock{}", word(is_shared, "_shared")),
            Advisory::UnlockAll => "pg_advisory_unlock_all".to_owned(),
        }
    }
}
