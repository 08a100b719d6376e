//! Decides whether index entries and partition bounds still hold when a copy of a database gets new OIDs.

use sql_catalog::definition::{Callee, Constant, Node, NodeKind, Tree};
use sql_catalog::{
    Catalog, ColumnDescriptor, FIRST_USER_ID, IndexDescriptor, PartitionStrategy, RoutineDescriptor, Table,
    TableDescriptor,
};
use sql_types::PgType;

use crate::index_functions::Reachable;

/// The endings of the names of functions that use a configuration or a dictionary, but not its OID.
const TEXT_SEARCH_CALLS: [&str; 5] = ["to_tsvector", "to_tsquery", "ts_headline", "ts_lexize", "unaccent"];

/// The words, also after `to_`, by which a function's text can tell a copy of its database from the original.
const IDENTIFYING_WORDS: [&str; 10] = [
    "oid",
    "regclass",
    "regnamespace",
    "regoperator",
    "regproc",
    "regprocedure",
    "regrole",
    "regtype",
    "current_catalog",
    "current_database",
];

/// Whether an index must be built again in a copy of its table.
pub fn entries_depend_on_ids(catalog: &Catalog, table: &Table, index: &IndexDescriptor) -> bool {
    let depends = |column: &ColumnDescriptor| {
        holds_object_ids(catalog, column.ty) || (column.is_virtual() && expression_observes_ids(catalog, column))
    };

    if index.index_id == table.primary.index_id {
        return table.columns.iter().filter(|column| !column.is_virtual()).any(depends);
    }
    index.column_ids().chain(table.primary.column_ids()).filter_map(|id| table.column_by_id(id)).any(depends)
}

/// Whether a copy of a partitioned table may have rows outside their partition's bounds. Such a key never prunes.
///
/// Copies keep each row in its partition: another may not exist, and finding it may need user code.
pub fn routing_depends_on_ids(catalog: &Catalog, table: &TableDescriptor) -> bool {
    let is_list = table.partition_key.as_ref().is_some_and(|key| key.strategy == PartitionStrategy::List);
    table
        .partition_columns()
        .any(|column| (!is_list && holds_object_ids(catalog, column.ty)) || expression_observes_ids(catalog, column))
}

/// Whether stored values of a type can contain OIDs of user objects. Enums and composite values are stored without theirs.
pub fn holds_object_ids(catalog: &Catalog, ty: PgType) -> bool {
    let is_alias = |ty: PgType| names_object(ty.element().unwrap_or(ty));
    let parts = catalog.with_dependencies(ty.user_oid()).into_iter().filter_map(|id| catalog.type_by_id(id));
    is_alias(ty) || parts.flat_map(|part| part.attributes()).any(|field| is_alias(field.ty.base))
}

/// Whether a type is `regclass` or another alias whose values follow their objects.
pub fn names_object(ty: PgType) -> bool {
    ty.is_oid() && !matches!(ty, PgType::Oid | PgType::Xid)
}

fn expression_observes_ids(catalog: &Catalog, column: &ColumnDescriptor) -> bool {
    let tree = column.generated.as_ref().and_then(|stored| stored.resolved());
    tree.is_some_and(|tree| observes_ids(catalog, tree))
        || Reachable::of(catalog, column).functions.values().any(|routine| routine_observes_ids(catalog, routine))
}

fn routine_observes_ids(catalog: &Catalog, routine: &RoutineDescriptor) -> bool {
    let defaults = routine.parameters.iter().flat_map(|parameter| &parameter.default);
    let mut trees = defaults.chain(routine.resolved_statements()).filter_map(|stored| stored.resolved());

    let body = routine.body.to_lowercase();
    let mut words = body.split(|c: char| !c.is_alphanumeric() && c != '_');
    trees.any(|tree| observes_ids(catalog, tree))
        || words.any(|word| IDENTIFYING_WORDS.contains(&word.trim_start_matches("to_")))
}

/// Whether a result may depend on the number of an OID, and not only on the object that it names.
fn observes_ids(catalog: &Catalog, tree: &Tree) -> bool {
    let is_renumbered = |node: &Node| match node.kind {
        NodeKind::Constant(Constant::Object(id)) if is_text_search_object(node) => id >= FIRST_USER_ID,
        _ => holds_object_ids(catalog, node.ty.base),
    };

    tree.nodes.iter().any(|node| match &node.kind {
        NodeKind::SystemColumn(..) => true,
        NodeKind::Call(call) if is_text_search_call(&call.callee) => false,
        NodeKind::Case { .. } if is_text_search_object(node) => false,
        NodeKind::Cast | NodeKind::ImplicitCast if is_renumbered(node) => {
            node.args.iter().any(|arg| tree[*arg].ty.base != node.ty.base)
        }
        _ => {
            (is_renumbered(node) && !is_text_search_object(node))
                || node.args.iter().any(|arg| is_renumbered(&tree[*arg]))
        }
    })
}

fn is_text_search_object(node: &Node) -> bool {
    matches!(node.ty.base, PgType::Regconfig | PgType::Regdictionary)
}

fn is_text_search_call(callee: &Callee) -> bool {
    match callee {
        Callee::BuiltIn(name) | Callee::Extension(_, name) => TEXT_SEARCH_CALLS.iter().any(|own| name.ends_with(own)),
        Callee::Routine(_) | Callee::Constructor(_) => false,
    }
}
