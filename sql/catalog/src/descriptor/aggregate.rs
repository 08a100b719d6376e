//! The definitions of user-defined aggregates and operators. Both are routines that delegate to other functions, which
//! they name by OID in `pg_proc`.

use serde::{Deserialize, Serialize};
use sql_types::PgType;

/// How an aggregate is computed.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct AggregateDefinition {
    /// `SFUNC`, `STYPE` and the related options.
    #[serde(rename = "plain")]
    pub plain: AggregateMode,
    /// `MSFUNC`, `MSTYPE` and the related options, for window frames whose start moves.
    #[serde(rename = "moving")]
    pub moving: Option<AggregateMode>,
    /// `COMBINEFUNC`. It is never called, because one node computes the whole aggregate.
    #[serde(rename = "combine")]
    pub combine: Option<u32>,
    /// `SORTOP`: the OID of an operator. A planner hint.
    #[serde(rename = "sort_operator")]
    pub sort_operator: Option<u32>,
}

/// An aggregate's state, and the functions over it.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct AggregateMode {
    /// The type of the state.
    #[serde(rename = "state")]
    pub state: PgType,
    /// The text of the first state; `None` for NULL.
    #[serde(rename = "initial")]
    pub initial: Option<String>,
    /// Adds a row to the state.
    #[serde(rename = "transition")]
    pub transition: u32,
    /// Removes a row from the state. Only the moving mode has it.
    #[serde(rename = "inverse")]
    pub inverse: Option<u32>,
    /// Turns the state into the result.
    #[serde(rename = "final_function")]
    pub final_function: Option<u32>,
    /// The final function also gets a NULL for each argument.
    #[serde(rename = "final_extra")]
    pub final_extra: bool,
    /// `pg_aggregate.aggfinalmodify`: `r`, `s` or `w`.
    #[serde(rename = "final_modify")]
    pub final_modify: char,
    /// The estimated size of the state, or 0. A planner hint.
    #[serde(rename = "state_bytes")]
    pub state_bytes: i32,
}

/// What an operator calls. The other fields are planner hints, which are stored and shown.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct OperatorDefinition {
    /// Computes the result.
    #[serde(rename = "function")]
    pub function: u32,
    /// The symbol of `COMMUTATOR`, which need not exist yet.
    #[serde(rename = "commutator")]
    pub commutator: Option<String>,
    /// The symbol of `NEGATOR`, which need not exist yet.
    #[serde(rename = "negator")]
    pub negator: Option<String>,
    /// `RESTRICT`: a built-in function.
    #[serde(rename = "restrict")]
    pub restrict: Option<u32>,
    /// `JOIN`: a built-in function.
    #[serde(rename = "join")]
    pub join: Option<u32>,
    /// `HASHES`.
    #[serde(rename = "hashes")]
    pub hashes: bool,
    /// `MERGES`.
    #[serde(rename = "merges")]
    pub merges: bool,
    /// Set only in the stored form of a [cast](crate::CastDescriptor).
    #[serde(rename = "cast", default, skip_serializing_if = "Option::is_none")]
    pub cast: Option<sql_types::CastContext>,
}

impl AggregateDefinition {
    /// The plain mode, then the moving one if there is one.
    pub fn modes(&self) -> impl Iterator<Item = &AggregateMode> {
        std::iter::once(&self.plain).chain(&self.moving)
    }

    /// The OIDs of the functions and of the operator that it names.
    pub fn references(&self) -> impl Iterator<Item = u32> {
        let of_modes = self.modes().flat_map(|mode| [Some(mode.transition), mode.inverse, mode.final_function]);
        of_modes.chain([self.combine, self.sort_operator]).flatten()
    }
}
