//! The types of the columns of queries and range entries. A tree stores only those of expressions.

use sql_catalog::definition::{
    Body, Callee, ColumnRef, Cte, FieldOwner, FieldRef, NodeKind, QueryId, RangeId, RangeKind, Tree,
};
use sql_catalog::{Catalog, ParameterMode, pg_catalog};
use sql_error::stack::level;
use sql_types::{PgType, Type, common_type};

/// The type of a query's result column, where the tree shows it without type resolution.
pub(super) fn output_type(tree: &Tree, query: QueryId, index: usize) -> Option<Type> {
    level(|| match &tree[query].body {
        Body::Select(select) => Some(tree[select.targets.get(index)?.value].ty.clone()),
        Body::Values(rows) => {
            let first = &tree[*rows.first()?.get(index)?].ty;
            rows.iter().all(|row| tree[row[index]].ty == *first).then(|| first.clone())
        }
        Body::SetOperation { left, right, .. } => {
            output_type(tree, *left, index).filter(|ty| Some(ty) == output_type(tree, *right, index).as_ref())
        }
        Body::Write(write) => Some(tree[write.returning.as_ref()?.get(index)?.1].ty.clone()),
        Body::Nested(inner) => output_type(tree, *inner, index),
    })
}

/// The same for a column of a range entry.
pub(super) fn column_type(tree: &Tree, catalog: &Catalog, column: ColumnRef) -> Option<Type> {
    let range = &tree[column.range];
    let index = column.column as usize - 1;

    match &range.kind {
        RangeKind::Relation { id, .. } => Some(catalog.table(*id)?.column_by_id(column.column)?.full_type()),
        RangeKind::Sequence(_) => Some(pg_catalog::SEQUENCE_COLUMNS.get(index)?.1.into()),
        RangeKind::System { schema, name } => {
            let mut columns = pg_catalog::stored_table(schema, name, &range.columns)?.columns.iter();
            Some(columns.find(|known| known.name == range.columns[index])?.ty.into())
        }
        RangeKind::Subquery { query, .. } => output_type(tree, *query, index),
        RangeKind::Cte(name) => {
            let mut named = tree.queries.iter().flat_map(|query| &query.with).filter(|cte| cte.name == *name);
            let only = named.next().filter(|_| named.next().is_none())?;
            output_type(tree, only.query, index)
        }
        RangeKind::Functions { calls, outputs, .. } => {
            let output = outputs.get(index).filter(|output| output.field.is_none())?;
            Some(tree[calls[output.call]].ty.clone())
        }
        RangeKind::AliasedJoin { inputs, .. } => column_type(tree, catalog, *inputs.get(index)?),
        RangeKind::Owner | RangeKind::Join(_) => None,
    }
}

/// The base type of a query's result column, also where its branches differ.
pub(super) fn output_base(tree: &Tree, query: QueryId, index: usize) -> Option<PgType> {
    branch_base(tree, query, index).map(PgType::or_text)
}

/// The same for a column of a range entry. `None` if it was dropped, or is a field of a built-in function's record.
pub(super) fn column_base(tree: &Tree, catalog: &Catalog, column: ColumnRef) -> Option<PgType> {
    let index = column.column as usize - 1;
    level(|| match &tree[column.range].kind {
        RangeKind::Subquery { query, .. } => output_base(tree, *query, index),
        RangeKind::Cte(name) => output_base(tree, with_query(tree, column.range, name)?.query, index),
        RangeKind::Join(join) => common(join.using.get(index)?.map(|input| column_base(tree, catalog, input))),
        RangeKind::AliasedJoin { inputs, .. } => column_base(tree, catalog, *inputs.get(index)?),
        kind => column_type(tree, catalog, column).map(|ty| ty.base).or_else(|| field_base(tree, catalog, kind, index)),
    })
}

fn branch_base(tree: &Tree, query: QueryId, index: usize) -> Option<PgType> {
    level(|| match &tree[query].body {
        Body::Values(rows) => common(rows.iter().map(|row| Some(tree[*row.get(index)?].ty.base))),
        Body::SetOperation { left, right, .. } => common([*left, *right].map(|side| branch_base(tree, side, index))),
        Body::Nested(inner) => branch_base(tree, *inner, index),
        Body::Select(_) | Body::Write(_) => output_type(tree, query, index).map(|ty| ty.base),
    })
}

fn common(types: impl IntoIterator<Item = Option<PgType>>) -> Option<PgType> {
    common_type(types.into_iter().collect::<Option<Vec<_>>>()?.into_iter()).ok()
}

/// The base type of a column that is a field of a function's result.
fn field_base(tree: &Tree, catalog: &Catalog, range: &RangeKind, index: usize) -> Option<PgType> {
    let RangeKind::Functions { calls, outputs, column_types, .. } = range else { return None };
    let output = outputs.get(index)?;

    Some(match *output.field.as_ref()? {
        FieldRef::Declared(FieldOwner::Relation(table), id) => catalog.table(table)?.column_by_id(id)?.ty,
        FieldRef::Declared(FieldOwner::Type(ty), id) => {
            catalog.type_by_id(ty)?.numbered_attributes().find(|(own, _)| *own == id)?.1.ty.base
        }
        FieldRef::Anonymous(..) if output.is_defined => {
            column_types.get(outputs[..index].iter().filter(|earlier| earlier.is_defined).count())?.base
        }
        FieldRef::Anonymous(position, _) => {
            let NodeKind::Call(call) = &tree[calls[output.call]].kind else { return None };
            let Callee::Routine(id) = call.callee else { return column_types.get(position).map(|ty| ty.base) };
            let parameters = catalog.routine(id)?.parameters.iter();
            let mut results = parameters.filter(|own| !matches!(own.mode, ParameterMode::In | ParameterMode::Variadic));
            catalog.type_of(results.nth(position)?.ty).ok()?.base
        }
    })
}

/// The WITH query that a range entry names. Each query is stored after all those within it.
pub(super) fn with_query<'t>(tree: &'t Tree, range: RangeId, name: &str) -> Option<&'t Cte> {
    let user = tree.queries.iter().position(|query| match &query.body {
        Body::Select(select) => contains(tree, &select.from, range),
        Body::Write(write) => contains(tree, &write.from, range),
        _ => false,
    })?;

    let named = tree.queries[user..].iter().flat_map(|query| &query.with).filter(|cte| cte.name == name);
    // Only a recursive query is used before its end.
    named.min_by_key(|cte| cte.query.0 >= user)
}

fn contains(tree: &Tree, from: &[RangeId], range: RangeId) -> bool {
    from.iter().any(|item| match &tree[*item].kind {
        RangeKind::Join(join) => level(|| contains(tree, &[join.left, join.right], range)),
        RangeKind::AliasedJoin { join, .. } => level(|| contains(tree, &[*join], range)),
        _ => *item == range,
    })
}
