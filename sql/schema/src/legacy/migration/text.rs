//! Stores definitions as the SQL text that cluster version 4 reads.

use sql_catalog::definition::{Callee, Node, NodeKind, RangeKind, Reference, StoredDefinition};
use sql_catalog::pg_catalog::{self, Context, SystemTable};
use sql_catalog::released_names::VERSION_4;
use sql_catalog::{Descriptor, TableDescriptor, ViewDefinition};
use sql_error::SqlError;
use sql_pg_catalog::{Printer, legacy};
use sql_types::PgType;

/// Replaces all trees of a descriptor with text.
///
/// # Errors
/// If version 4 cannot express a definition.
pub(super) fn print(context: &Context, descriptor: &mut Descriptor) -> Result<(), SqlError> {
    let context = &legacy::owner_context(context, descriptor);
    let mut before = descriptor.clone();
    let unresolved = legacy::resolve(context, &mut before).len();
    refuse_new_built_ins(descriptor)?;

    let printer = Printer(context);
    let owner = if let Descriptor::Table(table) = descriptor { Some(table.clone()) } else { None };
    if let (Descriptor::Table(table), Some(owner)) = (&mut *descriptor, &owner) {
        refuse_stored_calls(owner)?;
        for column in table.columns.iter_mut().filter(|column| column.is_virtual()) {
            column.generated = Some(StoredDefinition::Legacy(printer.index_key_source(owner, column)));
        }
        table.queries_mut().for_each(|query| print_query(context, owner, query));
    }
    for expression in descriptor.expressions_mut() {
        *expression = StoredDefinition::Legacy(printer.source(expression, owner.as_deref()));
    }

    let mut after = descriptor.clone();
    if let Some(error) = legacy::resolve(context, &mut after).into_iter().nth(unresolved) {
        return Err(error);
    }
    if implied_objects(&before) != implied_objects(&after) {
        return Err(SqlError::unsupported("naming a relation's row type"));
    }
    Ok(())
}

/// Puts back the text that a definition had before the statement, wherever it still resolves to the same tree.
///
/// `stored` is the descriptor before the statement, and `resolved` is the same with its text resolved.
pub(super) fn restore(
    context: &Context,
    descriptor: &mut Descriptor,
    mut stored: Descriptor,
    mut resolved: Descriptor,
) {
    let mut restored = descriptor.clone();
    replace_equal(restored.expressions_mut(), &resolved.expressions_mut(), &stored.expressions_mut());
    replace_equal(queries(&mut restored), &queries(&mut resolved), &queries(&mut stored));

    let mut meaning = restored.clone();
    legacy::resolve(context, &mut meaning);

    let expressions = restored.expressions_mut().into_iter().zip(meaning.expressions_mut());
    for (tree, (text, meaning)) in descriptor.expressions_mut().into_iter().zip(expressions) {
        if tree == meaning {
            tree.clone_from(text);
        }
    }

    let texts = queries(&mut restored).into_iter().zip(queries(&mut meaning));
    for (tree, (text, meaning)) in queries(descriptor).into_iter().zip(texts) {
        if tree.query == meaning.query {
            tree.clone_from(text);
        }
    }
}

/// Replaces each of `values` that occurs in `from` with the entry of `to` at that position.
fn replace_equal<T: Clone + PartialEq>(values: Vec<&mut T>, from: &[&mut T], to: &[&mut T]) {
    for value in values {
        if let Some(position) = from.iter().position(|known| **known == *value) {
            value.clone_from(to[position]);
        }
    }
}

fn queries(descriptor: &mut Descriptor) -> Vec<&mut ViewDefinition> {
    if let Descriptor::Table(table) = descriptor { table.queries_mut().collect() } else { Vec::new() }
}

fn print_query(context: &Context, owner: &TableDescriptor, query: &mut ViewDefinition) {
    if query.query.resolved().is_none() {
        return;
    }

    query.query = StoredDefinition::Legacy(Printer(context).source(&query.query, Some(owner)));
    query.search_path = vec![context.session.temporary_schema.clone()];
    query.time_zone = "UTC".to_owned();

    // The text has the view's current column names, and its alias lists count the tables' current columns.
    for (name, column) in query.output_names.iter_mut().zip(&owner.columns) {
        name.clone_from(&column.name);
    }
    for read in &mut query.reads {
        read.next_column_id =
            context.catalog.table(read.table).map_or(read.next_column_id, |table| table.next_column_id);
    }
}

/// Version 4 cannot call a user's function while it computes an index entry or a generated column.
fn refuse_stored_calls(table: &TableDescriptor) -> Result<(), SqlError> {
    let trees = table.columns.iter().filter_map(|column| column.generated.as_ref()?.resolved());
    if trees.flat_map(|tree| tree.references()).any(|reference| matches!(reference, Reference::Routine(_))) {
        return Err(SqlError::unsupported("a user-defined function in an index or a generated column"));
    }
    Ok(())
}

/// Nodes of version 4 do not have these functions and views.
fn refuse_new_built_ins(descriptor: &Descriptor) -> Result<(), SqlError> {
    for tree in descriptor.stored_definitions().into_iter().filter_map(StoredDefinition::resolved) {
        if tree.nodes.iter().any(has_named_variadic_argument) {
            return Err(SqlError::unsupported("a named VARIADIC argument in a stored definition"));
        }
        if let Some(name) = tree.nodes.iter().find_map(new_function) {
            return Err(SqlError::unsupported(format!("{name}() in a stored definition")));
        }
        if let Some(name) = tree.nodes.iter().find_map(|node| new_text_operation(&node.kind)) {
            return Err(SqlError::unsupported(format!("{name} in a stored definition")));
        }
        for range in &tree.ranges {
            if let RangeKind::Functions { outputs, .. } = &range.kind
                && outputs.iter().any(|output| output.is_defined)
            {
                return Err(SqlError::unsupported("a column definition list in a stored definition"));
            }
            if let RangeKind::System { schema, name, .. } = &range.kind
                && pg_catalog::table(schema, name).is_some_and(SystemTable::is_searched_last)
            {
                return Err(SqlError::unsupported(format!("{name} in a stored definition")));
            }
        }
    }
    Ok(())
}

/// Nodes of version 4 have neither word similarity nor the bytewise comparison operators.
fn new_text_operation(kind: &NodeKind) -> Option<&str> {
    let name = match kind {
        NodeKind::Operator { symbol, .. } => symbol.as_str(),
        NodeKind::Call(call) if let Callee::Extension(_, name) = &call.callee => name,
        _ => return None,
    };
    let is_new = matches!(name, "word_similarity" | "strict_word_similarity" | "~<~" | "~<=~" | "~>=~" | "~>~")
        || (sql_functions::is_trigram_operator(name) && !matches!(name, "%" | "<->"));
    is_new.then_some(name)
}

/// The functions and row types that a descriptor's trees use. Text cannot name row types, so its context must imply them.
fn implied_objects(descriptor: &Descriptor) -> Vec<Reference> {
    let trees = descriptor.stored_definitions().into_iter().filter_map(StoredDefinition::resolved);
    let is_implied = |reference: &Reference| match reference {
        Reference::Routine(_) => true,
        Reference::Type(oid) => PgType::relation_of_oid(*oid).is_some(),
        _ => false,
    };
    trees.flat_map(|tree| tree.references()).filter(is_implied).collect()
}

/// The built-in function or hypothetical-set aggregate that a node calls, if version 4 lacks it.
fn new_function(node: &Node) -> Option<&str> {
    let NodeKind::Call(call) = &node.kind else { return None };
    let Callee::BuiltIn(name) = &call.callee else { return None };

    let is_hypothetical = !call.within_group.is_empty() && !sql_functions::is_aggregate(name);
    let is_new = sql_bind::is_built_in(name) && !VERSION_4.has_function(name, node.args.len());
    (is_new || is_hypothetical).then_some(name.as_str())
}

fn has_named_variadic_argument(node: &Node) -> bool {
    matches!(&node.kind, NodeKind::Call(call) if call.is_variadic && matches!(call.argument_names.last(), Some(Some(_))))
}
