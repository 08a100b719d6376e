//! The functions that PostgreSQL builds its system views from. Here the view comes first, and the function reads it.

use std::sync::LazyLock;

use sql_types::{Datum, PgType};

use super::layout::{self, SystemTable};

/// A function that returns columns of a system view: of all rows, or of those with its argument as their key.
#[derive(Debug)]
pub struct ViewFunction {
    /// Its name.
    pub name: &'static str,
    /// The view, in the layout of PostgreSQL 15.
    pub view: &'static SystemTable,
    /// Other views with the same key, whose columns follow those of the first.
    pub joined: Vec<&'static SystemTable>,
    /// The position of the key, which is an OID or an integer.
    pub key: Option<usize>,
    /// The names and types of its results.
    pub columns: Vec<(&'static str, PgType)>,
    /// Their positions in the joined views.
    pub positions: Vec<usize>,
    /// Otherwise it returns the first row, or else `missing`.
    pub returns_set: bool,
    /// NULL and -1 stand for all keys.
    pub takes_null: bool,
    /// Its result for an unknown key.
    pub missing: Datum,
}

/// A view, its key, whether an unknown key counts as zero, and functions with the column that each returns.
const STATISTICS: [(&str, &str, bool, &str); 6] = [
    (
        "pg_stat_database",
        "datid",
        true,
        "pg_stat_get_db_numbackends=numbackends pg_stat_get_db_xact_commit=xact_commit \
         pg_stat_get_db_xact_rollback=xact_rollback pg_stat_get_db_tuples_returned=tup_returned \
         pg_stat_get_db_tuples_fetched=tup_fetched pg_stat_get_db_tuples_inserted=tup_inserted \
         pg_stat_get_db_tuples_updated=tup_updated pg_stat_get_db_tuples_deleted=tup_deleted \
         pg_stat_get_db_conflict_all=conflicts pg_stat_get_db_temp_files=temp_files pg_stat_get_db_temp_bytes=temp_bytes \
         pg_stat_get_db_deadlocks=deadlocks pg_stat_get_db_session_time=session_time \
         pg_stat_get_db_active_time=active_time pg_stat_get_db_idle_in_transaction_time=idle_in_transaction_time \
         pg_stat_get_db_sessions=sessions pg_stat_get_db_sessions_abandoned=sessions_abandoned \
         pg_stat_get_db_sessions_fatal=sessions_fatal pg_stat_get_db_sessions_killed=sessions_killed \
         pg_stat_get_db_stat_reset_time=stats_reset pg_stat_get_db_blocks_hit=blks_hit \
         pg_stat_get_db_blk_read_time=blk_read_time pg_stat_get_db_blk_write_time=blk_write_time",
    ),
    (
        "pg_stat_database_conflicts",
        "datid",
        true,
        "pg_stat_get_db_conflict_tablespace=confl_tablespace pg_stat_get_db_conflict_lock=confl_lock \
         pg_stat_get_db_conflict_snapshot=confl_snapshot pg_stat_get_db_conflict_bufferpin=confl_bufferpin \
         pg_stat_get_db_conflict_startup_deadlock=confl_deadlock",
    ),
    (
        "pg_stat_all_tables",
        "relid",
        true,
        "pg_stat_get_tuples_hot_updated=n_tup_hot_upd pg_stat_get_mod_since_analyze=n_mod_since_analyze \
         pg_stat_get_ins_since_vacuum=n_ins_since_vacuum pg_stat_get_last_vacuum_time=last_vacuum \
         pg_stat_get_last_autovacuum_time=last_autovacuum pg_stat_get_last_analyze_time=last_analyze \
         pg_stat_get_last_autoanalyze_time=last_autoanalyze pg_stat_get_autovacuum_count=autovacuum_count \
         pg_stat_get_autoanalyze_count=autoanalyze_count",
    ),
    (
        "pg_stat_xact_all_tables",
        "relid",
        true,
        "pg_stat_get_xact_tuples_inserted=n_tup_ins pg_stat_get_xact_tuples_updated=n_tup_upd \
         pg_stat_get_xact_tuples_deleted=n_tup_del pg_stat_get_xact_tuples_hot_updated=n_tup_hot_upd",
    ),
    (
        "pg_stat_xact_user_functions",
        "funcid",
        false,
        "pg_stat_get_xact_function_calls=calls pg_stat_get_xact_function_total_time=total_time \
         pg_stat_get_xact_function_self_time=self_time",
    ),
    // A backend's ID is its process ID.
    (
        "pg_stat_activity",
        "pid",
        false,
        "pg_stat_get_backend_pid=pid pg_stat_get_backend_dbid=datid pg_stat_get_backend_userid=usesysid \
         pg_stat_get_backend_activity=query pg_stat_get_backend_activity_start=query_start \
         pg_stat_get_backend_xact_start=xact_start pg_stat_get_backend_start=backend_start \
         pg_stat_get_backend_client_addr=client_addr pg_stat_get_backend_client_port=client_port \
         pg_stat_get_backend_wait_event=wait_event pg_stat_get_backend_wait_event_type=wait_event_type",
    ),
];

/// A function, its views, the key if it has one, whether it returns a set, and its columns. No columns stand for all.
const ROWS: [(&str, &str, Option<&str>, bool, &str); 11] = [
    (
        "pg_available_extension_versions",
        "pg_available_extension_versions",
        None,
        true,
        "name version superuser trusted relocatable schema requires comment",
    ),
    ("pg_cursor", "pg_cursors", None, true, ""),
    ("pg_lock_status", "pg_locks", None, true, ""),
    ("pg_prepared_statement", "pg_prepared_statements", None, true, ""),
    (
        "pg_sequence_parameters",
        "pg_sequence",
        Some("seqrelid"),
        false,
        "start_value=seqstart minimum_value=seqmin maximum_value=seqmax increment=seqincrement cycle_option=seqcycle \
         cache_size=seqcache data_type=seqtypid",
    ),
    (
        "pg_stat_get_activity",
        "pg_stat_activity pg_stat_ssl pg_stat_gssapi",
        Some("pid"),
        true,
        "datid pid usesysid application_name state query wait_event_type wait_event xact_start query_start \
         backend_start state_change client_addr client_hostname client_port backend_xid backend_xmin backend_type ssl \
         sslversion=version sslcipher=cipher sslbits=bits ssl_client_dn=client_dn ssl_client_serial=client_serial \
         ssl_issuer_dn=issuer_dn gss_auth=gss_authenticated gss_princ=principal gss_enc=encrypted leader_pid query_id",
    ),
    ("pg_stat_get_archiver", "pg_stat_archiver", None, false, ""),
    ("pg_stat_get_backend_idset", "pg_stat_activity", None, true, "pg_stat_get_backend_idset=pid"),
    ("pg_tablespace_databases", "pg_database", Some("dattablespace"), true, "pg_tablespace_databases=oid"),
    ("pg_timezone_abbrevs", "pg_timezone_abbrevs", None, true, ""),
    ("pg_timezone_names", "pg_timezone_names", None, true, ""),
];

static ALL: LazyLock<Vec<ViewFunction>> = LazyLock::new(|| {
    let _suspended = sql_error::checkpoint::suspend();
    let mut all = Vec::from_iter(
        ROWS.map(|(name, view, key, is_set, columns)| ViewFunction::new(name, view, key, is_set, columns)),
    );

    for (view, key, counts_from_zero, functions) in STATISTICS {
        for entry in functions.split(' ') {
            let mut function = ViewFunction::new(split(entry).0, view, Some(key), false, entry);
            function.missing = match function.columns[0].1 {
                PgType::Int4 if counts_from_zero => Datum::Int4(0),
                PgType::Int8 if counts_from_zero => Datum::Int8(0),
                PgType::Float8 if counts_from_zero => Datum::Float8(0.0),
                _ => Datum::Null,
            };
            all.push(function);
        }
    }
    all
});

impl ViewFunction {
    /// All of them.
    pub fn all() -> &'static [ViewFunction] {
        &ALL
    }

    fn new(name: &'static str, views: &str, key: Option<&str>, returns_set: bool, columns: &'static str) -> Self {
        let mut joined =
            Vec::from_iter(views.split(' ').map(|view| layout::table("pg_catalog", view).expect("it exists")));
        let all = Vec::from_iter(joined.iter().flat_map(|view| view.columns.iter().copied()));
        let view = joined.remove(0);

        let position = |column: &str| all.iter().position(|own| own.name == column).expect("a view has the column");
        let named = match columns {
            "" => Vec::from_iter(view.columns.iter().map(|column| (column.name, column.name))),
            _ => columns.split(' ').map(split).collect(),
        };

        ViewFunction {
            name,
            view,
            joined,
            takes_null: name == "pg_stat_get_activity",
            key: key.map(position),
            columns: named.iter().map(|(name, column)| (*name, all[position(column)].ty)).collect(),
            positions: named.iter().map(|(_, column)| position(column)).collect(),
            returns_set,
            missing: Datum::Null,
        }
    }
}

/// Splits `name=column`. A single word is both.
fn split(entry: &str) -> (&str, &str) {
    entry.split_once('=').unwrap_or((entry, entry))
}
