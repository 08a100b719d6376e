//! A table together with its descendants, as one statement reads or writes them.
//!
//! ```text
//!   row of a hierarchy:   the columns of its root | OID of the member | key slots
//!                                                 └────────── locator ──────────┘
//! ```
//!
//! The members may have different primary keys. Each puts its key columns into slots of their types, and leaves the
//! other slots NULL.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::sync::Arc;

use sql_context::SessionView;
use sql_error::SqlError;
use sql_types::{Datum, PgType, Type};

use crate::{Catalog, Table};

/// The tables that store the rows of a partitioned table or an inheritance parent.
#[derive(Clone, Debug)]
pub struct Hierarchy {
    /// The table that the statement names. It may be a partition or a child itself.
    pub root: Arc<Table>,
    /// The types of the locator's columns.
    pub locator_types: Vec<Type>,
    /// The tables that store rows, breadth first.
    pub members: Arc<Vec<HierarchyMember>>,
    /// The tables that have triggers or call routines.
    pub tables_with_code: Arc<Vec<Arc<Table>>>,
    /// The partitioned tables, which store none.
    partitioned: Arc<Vec<Arc<Table>>>,
    /// Indexes into `members`, by OID.
    indexes: Arc<BTreeMap<u32, usize>>,
}

/// A table that stores rows of a [`Hierarchy`].
#[derive(Clone, Debug)]
pub struct HierarchyMember {
    /// The table.
    pub table: Arc<Table>,
    /// The position in the locator of each column of its primary key.
    pub key_slots: Vec<usize>,
}

impl Hierarchy {
    /// `None` for a table that is not partitioned and has no children. Other sessions' temporary tables are left out.
    pub fn of(catalog: &Catalog, session: &SessionView, root: &Arc<Table>) -> Option<Arc<Hierarchy>> {
        if !root.is_partitioned() {
            return catalog.has_children(root.id).then(|| Arc::new(Self::collect(catalog, session, root)));
        }

        // Partitions are temporary only if their root is, so all sessions see the same ones.
        let Ok(shared) = catalog.derived(root, || Ok::<_, Infallible>(Self::collect(catalog, session, root)));
        // Its address identifies one mention of the table in a statement.
        Some(Arc::new(Hierarchy::clone(&shared)))
    }

    fn collect(catalog: &Catalog, session: &SessionView, root: &Arc<Table>) -> Hierarchy {
        let mut hierarchy = Hierarchy {
            root: root.clone(),
            locator_types: vec![PgType::Oid.into()],
            members: Arc::default(),
            tables_with_code: Arc::default(),
            partitioned: Arc::default(),
            indexes: Arc::default(),
        };

        let own_schema = catalog.schema(session.database_id, &session.temporary_schema).map(|schema| schema.id);
        for table in catalog.table_tree(root.id) {
            let is_own = table.schema_id == root.schema_id || Some(table.schema_id) == own_schema;
            if table.is_partitioned() {
                Arc::make_mut(&mut hierarchy.partitioned).push(table.clone());
            } else if is_own || !catalog.is_temporary(table.schema_id) {
                hierarchy.add_member(table);
            }
        }

        let with_code = hierarchy.tables().filter(|table| table.names_routines || !table.triggers.is_empty());
        hierarchy.tables_with_code = Arc::new(with_code.cloned().collect());
        hierarchy
    }

    /// All its tables, including those that store no rows.
    pub fn tables(&self) -> impl Iterator<Item = &Arc<Table>> {
        self.partitioned.iter().chain(self.members.iter().map(|member| &member.table))
    }

    /// The member with this OID.
    ///
    /// # Errors
    /// An internal error if there is none.
    pub fn member(&self, id: u32) -> Result<&HierarchyMember, SqlError> {
        let missing = || SqlError::internal(format!("table {id} is not a descendant of \"{}\"", self.root.name));
        self.indexes.get(&id).map(|index| &self.members[*index]).ok_or_else(missing)
    }

    /// The table and the primary key that a locator refers to.
    ///
    /// # Errors
    /// As [`Hierarchy::member`].
    pub fn locate(&self, locator: &[Datum]) -> Result<(&Arc<Table>, Vec<Datum>), SqlError> {
        let member = self.member(locator[0].as_i64().unwrap_or_default() as u32)?;
        Ok((&member.table, member.key_slots.iter().map(|slot| locator[*slot].clone()).collect()))
    }

    /// The locator of a member's row with this primary key.
    pub fn locator(&self, member: &HierarchyMember, key: impl IntoIterator<Item = Datum>) -> Vec<Datum> {
        let mut locator = vec![Datum::Null; self.locator_types.len()];
        locator[0] = Datum::Oid(member.table.id);
        member.key_slots.iter().zip(key).for_each(|(slot, value)| locator[*slot] = value);
        locator
    }

    fn add_member(&mut self, table: &Arc<Table>) {
        let mut key_slots = Vec::new();
        for position in &table.primary_positions {
            let (ty, count) = (table.columns[*position].full_type(), self.locator_types.len());
            let free = (1..count).find(|slot| self.locator_types[*slot] == ty && !key_slots.contains(slot));
            self.locator_types.extend(free.is_none().then_some(ty));
            key_slots.push(free.unwrap_or(count));
        }
        Arc::make_mut(&mut self.indexes).insert(table.id, self.members.len());
        Arc::make_mut(&mut self.members).push(HierarchyMember { table: table.clone(), key_slots });
    }
}

impl Table {
    /// The position of each visible column, with its position in a relative that has them all.
    ///
    /// # Errors
    /// An internal error if the relative lacks one.
    pub fn positions_in(&self, relative: &Table) -> Result<Vec<(usize, usize)>, SqlError> {
        let pair = |own: &usize| {
            let name = &self.columns[*own].name;
            let is_it =
                |at: &usize| relative.columns.get(*at).is_some_and(|other| !other.hidden && other.name == *name);
            let found = std::iter::once(*own).chain(0..relative.columns.len()).find(is_it);
            let missing =
                || SqlError::internal(format!("table \"{}\" lacks inherited column \"{name}\"", relative.name));
            found.map(|other| (*own, other)).ok_or_else(missing)
        };
        self.visible_positions.iter().map(pair).collect()
    }
}
