//! The `pg_stat_get_*` functions that take the OID of a table, an index or a routine.

use sql_types::PgType;

/// A function that returns one cumulative statistic of an object.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[allow(missing_docs, reason = "the variants are the functions' names")]
pub enum StatisticsFunction {
    NumScans,
    TuplesReturned,
    TuplesFetched,
    TuplesInserted,
    TuplesUpdated,
    TuplesDeleted,
    LiveTuples,
    DeadTuples,
    VacuumCount,
    AnalyzeCount,
    FunctionCalls,
    FunctionTotalTime,
    FunctionSelfTime,
}

impl StatisticsFunction {
    const NAMES: [(Self, &'static str); 13] = [
        (Self::NumScans, "pg_stat_get_numscans"),
        (Self::TuplesReturned, "pg_stat_get_tuples_returned"),
        (Self::TuplesFetched, "pg_stat_get_tuples_fetched"),
        (Self::TuplesInserted, "pg_stat_get_tuples_inserted"),
        (Self::TuplesUpdated, "pg_stat_get_tuples_updated"),
        (Self::TuplesDeleted, "pg_stat_get_tuples_deleted"),
        (Self::LiveTuples, "pg_stat_get_live_tuples"),
        (Self::DeadTuples, "pg_stat_get_dead_tuples"),
        (Self::VacuumCount, "pg_stat_get_vacuum_count"),
        (Self::AnalyzeCount, "pg_stat_get_analyze_count"),
        (Self::FunctionCalls, "pg_stat_get_function_calls"),
        (Self::FunctionTotalTime, "pg_stat_get_function_total_time"),
        (Self::FunctionSelfTime, "pg_stat_get_function_self_time"),
    ];

    /// The function with this SQL name.
    pub fn named(name: &str) -> Option<Self> {
        Self::NAMES.into_iter().find(|(_, known)| *known == name).map(|(function, _)| function)
    }

    /// Its SQL name.
    pub fn name(self) -> &'static str {
        Self::NAMES.into_iter().find(|(function, _)| *function == self).expect("every function is listed").1
    }

    /// Times are in milliseconds.
    pub fn result_type(self) -> PgType {
        if matches!(self, Self::FunctionTotalTime | Self::FunctionSelfTime) { PgType::Float8 } else { PgType::Int8 }
    }
}
