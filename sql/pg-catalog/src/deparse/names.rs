//! Chooses the table and column aliases of one query level.
//!
//! Renames and added columns can make the original names ambiguous, or give the two sides of USING different names:
//!
//! ```text
//!   a JOIN b USING (k)   after b.k is renamed to id, and a new b.k is added:   a JOIN b b(k, k_1) USING (k)
//! ```
//!
//! Invariants: a table alias differs from all others of its level and of the outer levels; a column alias is unique in its
//! table; a name in USING occurs exactly once on each side of its join.

use std::collections::{BTreeMap, BTreeSet};

use sql_catalog::definition::{
    Callee, ColumnRef, FieldRef, FunctionColumn, JoinKind, NodeKind, Range, RangeId, RangeKind, Tree,
};
use sql_catalog::{Catalog, TableDescriptor};
use sql_error::stack::level;

use super::column_types::with_query;

/// Stands for an object that is not in the catalog. It does not parse, so it cannot be restored as something else.
pub(super) const MISSING: &str = "???";
/// The longest identifier, in bytes.
const NAME_BYTES_MAX: usize = 63;

/// The names of one query level.
pub(super) struct Namespace<'a> {
    outer: Option<&'a Namespace<'a>>,
    entries: BTreeMap<RangeId, Entry>,
}

/// The names of a range entry.
#[derive(Clone, Default)]
pub(super) struct Entry {
    /// Empty for a join without an alias.
    pub name: String,
    /// The columns that it has now, in order. For a join, only the merged ones.
    pub columns: Vec<Column>,
    /// Hidden region columns, or those of SEARCH and CYCLE in a recursive term. They have no place in an alias list.
    hidden: Vec<Column>,
}

#[derive(Clone)]
pub(super) struct Column {
    /// See [`ColumnRef::column`].
    id: u32,
    /// Its name without an alias list.
    default_name: String,
    pub name: String,
}

impl<'a> Namespace<'a> {
    /// The level of the table that has the definition.
    pub fn outermost(tree: &Tree, owner: Option<&TableDescriptor>) -> Self {
        let rows = tree.ranges.iter().enumerate().filter(|(_, range)| range.kind == RangeKind::Owner);
        let entries = rows.filter_map(|(index, range)| {
            let owner = owner?;
            let name = range.alias.as_ref().unwrap_or(&owner.name).clone();
            let columns = owner.columns.iter().map(|column| Column::new(column.id, &column.name)).collect();
            Some((RangeId(index), Entry { name, columns, hidden: Vec::new() }))
        });
        Namespace { outer: None, entries: entries.collect() }
    }

    /// The level of a SELECT with this FROM list.
    pub fn nested(&'a self, tree: &'a Tree, catalog: &'a Catalog, from: &[RangeId]) -> Self {
        let mut builder = Builder {
            tree,
            catalog,
            names: Namespace { outer: Some(self), entries: BTreeMap::new() },
            required: BTreeMap::new(),
            reserved: BTreeSet::new(),
            has_unqualified_columns: from.iter().any(|range| has_unqualified_columns(tree, *range)),
        };

        from.iter().for_each(|range| builder.name_merged_columns(*range, &[]));
        from.iter().for_each(|range| builder.name_range(*range, &[]));
        builder.names
    }

    pub fn entry(&self, range: RangeId) -> &Entry {
        static UNKNOWN: Entry = Entry { name: String::new(), columns: Vec::new(), hidden: Vec::new() };
        self.levels().find_map(|level| level.entries.get(&range)).unwrap_or(&UNKNOWN)
    }

    pub fn column(&self, column: ColumnRef) -> Option<&str> {
        let entry = self.entry(column.range);
        let found = entry.columns.iter().chain(&entry.hidden).find(|known| known.id == column.column);
        found.map(|column| column.name.as_str())
    }

    /// A level with one of its entries alone, whose columns need no qualifier.
    pub fn only(&self, range: RangeId) -> Namespace<'static> {
        Namespace { outer: None, entries: BTreeMap::from([(range, self.entry(range).clone())]) }
    }

    /// Whether this is an expression over a single row, whose columns need no qualifier.
    pub fn is_single_row(&self) -> bool {
        self.outer.is_none() && self.entries.len() == 1
    }

    /// Whether an entry belongs to this level rather than to an outer one.
    pub fn is_local(&self, range: RangeId) -> bool {
        self.entries.contains_key(&range)
    }

    /// Whether any visible column has this name.
    pub fn has_column(&self, name: &str) -> bool {
        self.all_entries().flat_map(|entry| &entry.columns).any(|column| column.name == name)
    }

    pub fn all_entries(&self) -> impl Iterator<Item = &Entry> {
        self.levels().flat_map(|level| level.entries.values())
    }

    fn levels(&self) -> impl Iterator<Item = &Namespace<'a>> {
        std::iter::successors(Some(self), |level| level.outer)
    }
}

impl Entry {
    pub fn needs_column_aliases(&self) -> bool {
        self.columns.iter().any(|column| column.name != column.default_name)
    }
}

impl Column {
    const FIRST_ADDED_ID: u32 = 1 << 31;

    fn new(id: u32, name: &str) -> Column {
        Column { id, default_name: name.to_owned(), name: name.to_owned() }
    }

    /// A column that was added after the definition was resolved. Its ID only has to be unique.
    fn added(position: usize, name: &str) -> Column {
        Column::new(Self::FIRST_ADDED_ID + position as u32, name)
    }
}

struct Builder<'a> {
    tree: &'a Tree,
    catalog: &'a Catalog,
    names: Namespace<'a>,
    /// The names of merged columns and of their inputs.
    required: BTreeMap<ColumnRef, String>,
    /// The names of merged columns that must be unique in the whole level.
    reserved: BTreeSet<String>,
    has_unqualified_columns: bool,
}

impl Builder<'_> {
    /// Names merged columns from the top down. `enclosing` are the USING names of the joins around this entry.
    fn name_merged_columns(&mut self, id: RangeId, enclosing: &[String]) {
        let range = &self.tree[id];
        let join = match &range.kind {
            RangeKind::Join(join) => join,
            RangeKind::AliasedJoin { join, .. } => return self.name_merged_columns(*join, &[]),
            _ => return,
        };

        let mut taken = enclosing.to_vec();
        for ((column, inputs), original) in (1..).zip(&join.using).zip(&range.columns) {
            let merged = ColumnRef { range: id, column };
            let name = match self.required.get(&merged) {
                Some(name) => name.clone(),
                None => unique(original, |name| taken.contains(name) || self.reserved.contains(name)),
            };

            self.required.extend([merged, inputs[0], inputs[1]].map(|column| (column, name.clone())));
            if self.has_unqualified_columns {
                self.reserved.insert(name.clone());
            }
            taken.push(name);
        }

        for input in [join.left, join.right] {
            level(|| self.name_merged_columns(input, &taken));
        }
    }

    fn name_range(&mut self, id: RangeId, enclosing: &[String]) {
        let range = &self.tree[id];
        if let RangeKind::AliasedJoin { join, .. } = range.kind {
            self.name_range(join, &[]);
        }

        let columns = self.name_columns(id, enclosing);
        if let RangeKind::Join(join) = &range.kind {
            let taken = Vec::from_iter(enclosing.iter().chain(columns.iter().map(|column| &column.name)).cloned());
            for input in [join.left, join.right] {
                level(|| self.name_range(input, &taken));
            }
        }

        let name = range.alias.as_deref().or_else(|| default_name(self.tree, self.catalog, range));
        let name = name.map(|name| unique(name, |name| self.names.all_entries().any(|entry| entry.name == *name)));
        let hidden = self.hidden_columns(id);
        self.names.entries.insert(id, Entry { name: name.unwrap_or_default(), columns, hidden });
    }

    fn hidden_columns(&self, id: RangeId) -> Vec<Column> {
        let range = &self.tree[id];
        if let RangeKind::Cte(name) = &range.kind
            && let Some(cte) = with_query(self.tree, id, name)
        {
            let sequence = cte.search.iter().map(|search| &search.sequence);
            let added = sequence.chain(cte.cycle.iter().flat_map(|cycle| [&cycle.mark, &cycle.path]));
            return (1..).skip(range.columns.len()).zip(added).map(|(id, name)| Column::new(id, name)).collect();
        }

        let RangeKind::Relation { id, .. } = range.kind else { return Vec::new() };
        let columns = self.catalog.table(id).into_iter().flat_map(|table| &table.columns);
        columns.filter(|column| column.is_invisible()).map(|column| Column::new(column.id, &column.name)).collect()
    }

    fn name_columns(&self, id: RangeId, enclosing: &[String]) -> Vec<Column> {
        let range = &self.tree[id];
        let mut columns = self.current_columns(range);
        let mut taken: BTreeSet<String> = enclosing.iter().chain(&self.reserved).cloned().collect();

        // Older columns keep their names.
        let mut by_age = Vec::from_iter(&mut columns);
        by_age.sort_by_key(|column| column.id);
        for column in by_age {
            let alias = range.column_aliases.iter().find(|(own, _)| *own == column.id).map(|(_, alias)| alias);
            column.name = match self.required.get(&ColumnRef { range: id, column: column.id }) {
                Some(name) => name.clone(),
                None => unique(alias.unwrap_or(&column.default_name), |name| taken.contains(name)),
            };
            taken.insert(column.name.clone());
        }
        columns
    }

    fn current_columns(&self, range: &Range) -> Vec<Column> {
        match &range.kind {
            RangeKind::Relation { id, .. } => {
                let columns = self.catalog.table(*id).into_iter().flat_map(|table| &table.columns);
                columns.filter(|column| !column.hidden).map(|column| Column::new(column.id, &column.name)).collect()
            }
            RangeKind::Functions { outputs, .. } => self.function_columns(range, outputs),
            RangeKind::AliasedJoin { join, inputs } => {
                let column = |(position, output)| {
                    let name = self.names.column(output).unwrap_or(MISSING);
                    let known = (1..).zip(inputs).find(|(_, input)| **input == output);
                    known.map_or_else(|| Column::added(position, name), |(id, _)| Column::new(id, name))
                };
                self.outputs(*join).into_iter().enumerate().map(column).collect()
            }
            _ => (1..).zip(&range.columns).map(|(id, name)| Column::new(id, name)).collect(),
        }
    }

    /// A function that returns a named row type has the fields that the type has now.
    fn function_columns(&self, range: &Range, outputs: &[FunctionColumn]) -> Vec<Column> {
        let mut columns = Vec::new();
        for (index, name) in range.columns.iter().enumerate() {
            let Some(&FunctionColumn { call, field: Some(FieldRef::Declared(owner, _)), .. }) = outputs.get(index)
            else {
                columns.push(Column::new(index as u32 + 1, name));
                continue;
            };
            if index > 0 && outputs[index - 1].call == call {
                continue;
            }

            for (field, name) in self.catalog.declared_fields(owner) {
                let wanted = FunctionColumn { call, field: Some(FieldRef::Declared(owner, field)), is_defined: false };
                let known = (1..).zip(outputs).find(|(_, output)| **output == wanted);
                columns.push(known.map_or_else(|| Column::added(columns.len(), name), |(id, _)| Column::new(id, name)));
            }
        }
        columns
    }

    /// The columns of `SELECT *` from an entry that has been named.
    fn outputs(&self, id: RangeId) -> Vec<ColumnRef> {
        let own = self.names.entry(id).columns.iter();
        let mut outputs = Vec::from_iter(own.map(|column| ColumnRef { range: id, column: column.id }));

        if let RangeKind::Join(join) = &self.tree[id].kind {
            let inputs = [join.left, join.right].into_iter().flat_map(|input| level(|| self.outputs(input)));
            outputs.extend(inputs.filter(|input| !join.using.as_flattened().contains(input)));
        }
        outputs
    }
}

/// The name of an entry without an alias. A join has none.
pub(super) fn default_name<'a>(tree: &'a Tree, catalog: &'a Catalog, range: &'a Range) -> Option<&'a str> {
    Some(match &range.kind {
        RangeKind::Relation { id, .. } => catalog.table(*id).map_or(MISSING, |table| &table.name),
        RangeKind::Sequence(id) => catalog.sequence(*id).map_or(MISSING, |sequence| &sequence.name),
        RangeKind::System { name, .. } | RangeKind::Cte(name) => name,
        RangeKind::Subquery { .. } => "unnamed_subquery",
        RangeKind::Functions { calls, .. } => match &tree[*calls.first()?].kind {
            NodeKind::Call(call) => match &call.callee {
                Callee::BuiltIn(name) | Callee::Extension(_, name) => name.rsplit('.').next()?,
                Callee::Constructor(id) => catalog.type_by_id(*id).map_or(MISSING, |ty| &ty.name),
                Callee::Routine(id) => catalog.routine(*id).map_or(MISSING, |routine| &routine.name),
            },
            NodeKind::SqlJson(construct) => construct.form.name(),
            _ => range.columns.first()?,
        },
        RangeKind::Owner | RangeKind::Join(_) | RangeKind::AliasedJoin { .. } => return None,
    })
}

/// Whether a join has a merged column that can only be printed without a qualifier.
fn has_unqualified_columns(tree: &Tree, id: RangeId) -> bool {
    match &tree[id].kind {
        RangeKind::Join(join) => {
            let mut kinds = tree.nodes.iter().map(|node| &node.kind);
            let mut is_used = || kinds.any(|kind| matches!(kind, NodeKind::Column(column) if column.range == id));
            (!join.using.is_empty() && (join.kind == JoinKind::Full || is_used()))
                || level(|| has_unqualified_columns(tree, join.left) || has_unqualified_columns(tree, join.right))
        }
        RangeKind::AliasedJoin { join, .. } => has_unqualified_columns(tree, *join),
        _ => false,
    }
}

/// The first of `name`, `name_1`, `name_2`, … that is free.
fn unique(name: &str, is_taken: impl Fn(&String) -> bool) -> String {
    let numbered = (1..).map(|number: u32| {
        let suffix = format!("_{number}");
        name[..name.floor_char_boundary(NAME_BYTES_MAX - suffix.len())].to_owned() + &suffix
    });
    std::iter::once(name.to_owned()).chain(numbered).find(|name| !is_taken(name)).expect("the numbers do not end")
}
