//! The names of an index's columns, as `pg_attribute` and a generated index name have them.

use crate::definition::{Callee, NodeKind};
use crate::{Catalog, TableDescriptor};

impl Catalog {
    /// A name for each of these columns of a table. Repeated names are numbered.
    pub fn index_column_names(&self, table: &TableDescriptor, ids: impl Iterator<Item = u32>) -> Vec<String> {
        let mut names: Vec<String> = Vec::new();
        for id in ids {
            let name = self.index_column_name(table, id).unwrap_or("expr");
            let numbered = (1..).map(|number| format!("{name}{number}"));
            names.extend(std::iter::once(name.to_owned()).chain(numbered).find(|name| !names.contains(name)));
        }
        names
    }

    /// A column's name, or that of the function or column at the top of an index expression.
    fn index_column_name<'a>(&'a self, table: &'a TableDescriptor, id: u32) -> Option<&'a str> {
        let column = table.column_by_id(id)?;
        if !column.is_virtual() {
            return Some(&column.name);
        }

        let tree = column.generated.as_ref()?.resolved()?;
        let mut node = tree.expression()?;
        while matches!(node.kind, NodeKind::Cast | NodeKind::ImplicitCast | NodeKind::Collate(_)) {
            node = &tree[*node.args.first()?];
        }

        match &node.kind {
            NodeKind::Column(reference) => self.index_column_name(table, reference.column),
            NodeKind::Call(call) => match &call.callee {
                Callee::BuiltIn(name) | Callee::Extension(_, name) => Some(name),
                Callee::Constructor(id) => Some(&self.type_by_id(*id)?.name),
                Callee::Routine(id) => Some(&self.routine(*id).filter(|routine| routine.operator.is_none())?.name),
            },
            NodeKind::SqlJson(construct) => Some(construct.form.name()).filter(|name| name.starts_with("json")),
            _ => None,
        }
    }
}
