//! User-defined aggregates, operators and casts.

use sql_catalog::pg_catalog::{Context, SystemTable, operators};
use sql_catalog::{AggregateMode, OperatorDefinition, RoutineDescriptor};
use sql_context::Row;
use sql_types::{CastContext, Datum};

use super::{Rows, char, oid, optional, text};

pub(super) fn pg_cast(table: &SystemTable, context: &Context) -> Vec<Row> {
    let mut rows = Rows::new(table, ["oid", "castsource", "casttarget", "castfunc", "castcontext", "castmethod"]);
    for cast in context.catalog.user_casts(context.session.database_id) {
        let letter = match cast.context {
            CastContext::Implicit => 'i',
            CastContext::Assignment => 'a',
            CastContext::Explicit => 'e',
        };
        let (function, method) = cast.function.map_or((0, 'i'), |id| (id, 'f'));
        rows.push([
            oid(cast.id),
            oid(cast.source.oid()),
            oid(cast.target.oid()),
            oid(function),
            char(letter),
            char(method),
        ]);
    }
    rows.finish()
}

pub(super) fn pg_aggregate(table: &SystemTable, context: &Context) -> Vec<Row> {
    let names = [
        "aggfnoid",
        "aggkind",
        "aggcombinefn",
        "aggsortop",
        "aggminvtransfn",
        "aggtransfn",
        "aggfinalfn",
        "aggfinalextra",
        "aggfinalmodify",
        "aggtranstype",
        "aggtransspace",
        "agginitval",
        "aggmtransfn",
        "aggmfinalfn",
        "aggmfinalextra",
        "aggmfinalmodify",
        "aggmtranstype",
        "aggmtransspace",
        "aggminitval",
    ];
    let mut rows = Rows::new(table, names);
    for routine in context.routines() {
        let Some(aggregate) = &routine.aggregate else { continue };
        let moving = aggregate.moving.as_ref();
        let references =
            [aggregate.combine, aggregate.sort_operator, moving.and_then(|mode| mode.inverse)].map(reference);

        let modes = [Some(&aggregate.plain), moving].into_iter().flat_map(mode_values);
        let mut values = [oid(routine.id), char('n')].into_iter().chain(references).chain(modes);
        rows.push(names.map(|_| values.next().unwrap_or_default()));
    }
    rows.finish()
}

fn mode_values(mode: Option<&AggregateMode>) -> [Datum; 7] {
    [
        reference(mode.map(|mode| mode.transition)),
        reference(mode.and_then(|mode| mode.final_function)),
        Datum::Bool(mode.is_some_and(|mode| mode.final_extra)),
        char(mode.map_or('r', |mode| mode.final_modify)),
        reference(mode.map(|mode| mode.state.oid())),
        Datum::Int4(mode.map_or(0, |mode| mode.state_bytes)),
        optional(mode.and_then(|mode| mode.initial.as_deref())),
    ]
}

pub(super) fn pg_operator(table: &SystemTable, context: &Context) -> Vec<Row> {
    let names = [
        "oid",
        "oprname",
        "oprnamespace",
        "oprowner",
        "oprkind",
        "oprcanmerge",
        "oprcanhash",
        "oprleft",
        "oprright",
        "oprresult",
        "oprcom",
        "oprnegate",
        "oprcode",
        "oprrest",
        "oprjoin",
    ];
    let mut rows = Rows::new(table, names);
    for routine in context.user_operators() {
        let Some(operator) = &routine.operator else { continue };
        let [left, right] = routine.operand_oids();
        rows.push([
            oid(routine.id),
            text(&*routine.name),
            oid(routine.schema_id),
            oid(routine.owner),
            char(if left == 0 { 'l' } else { 'b' }),
            Datum::Bool(operator.merges),
            Datum::Bool(operator.hashes),
            oid(left),
            oid(right),
            oid(routine.result.pg_type().oid()),
            reference(partner(context, routine, [right, left], |operator| operator.commutator.as_deref())),
            reference(partner(context, routine, [left, right], |operator| operator.negator.as_deref())),
            oid(operator.function),
            reference(operator.restrict),
            reference(operator.join),
        ]);
    }
    rows.finish()
}

/// An operator's commutator or negator, which has the operand types `sides`. Either of the two may name the other.
fn partner(
    context: &Context,
    own: &RoutineDescriptor,
    sides: [u32; 2],
    link: fn(&OperatorDefinition) -> Option<&str>,
) -> Option<u32> {
    let names = |from: &RoutineDescriptor, symbol: &str| from.operator.as_deref().and_then(link) == Some(symbol);
    let linked = context
        .user_operators()
        .filter(|other| other.operand_oids() == sides && (names(own, &other.name) || names(other, &own.name)));

    let built_in =
        || operators().iter().find(|other| other.sides == sides && names(own, other.symbol)).map(|other| other.id);
    linked.min_by_key(|other| other.schema_id != own.schema_id).map(|other| other.id).or_else(built_in)
}

fn reference(id: Option<u32>) -> Datum {
    oid(id.unwrap_or(0))
}
