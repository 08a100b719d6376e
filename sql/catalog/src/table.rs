//! A table in memory: its descriptor, and what is worked out from it once.

use std::sync::{Arc, OnceLock};

use bytes::Bytes;
use sql_context::names::is_named;
use sql_storage::{KeyColumn, RowCodec, StoredColumn, encode_key};
use sql_types::{Datum, PgType, TypeSettings, parse_text};

use super::{IndexDescriptor, IndexKeys, TableDescriptor, index_span};

/// A table as of one version of its descriptor. The descriptor's fields are reached through [`std::ops::Deref`].
#[derive(Debug)]
pub struct Table {
    descriptor: TableDescriptor,
    /// Reads and writes the values of its rows.
    pub codec: RowCodec,
    /// What a row reads as of which nothing is stored: added columns have their missing values.
    absent: Vec<Datum>,
    /// Positions (in `columns`) of the primary index's columns, in its order.
    pub primary_positions: Vec<usize>,
    /// Positions of the columns that `*` names.
    pub visible_positions: Vec<usize>,
    /// The regions of its rows, in key order. Empty unless it is REGIONAL BY ROW.
    pub regions: Vec<RowRegion>,
    /// Set when it first enters a catalog. Plans can keep a table longer than its catalog.
    pub(crate) size: OnceLock<Arc<crate::sizes::Size>>,
    /// Its dependencies, set at the same time.
    pub(crate) edges: OnceLock<Arc<[crate::dependency::Edge]>>,
}

/// A region of a REGIONAL BY ROW table.
#[derive(Clone, Debug)]
pub struct RowRegion {
    /// Its name.
    pub name: String,
    /// Its value in the region column.
    pub value: Datum,
    /// That value as the first column of a key.
    pub key: Vec<u8>,
}

impl RowRegion {
    fn new((name, value): (&str, Datum)) -> Self {
        let mut key = Vec::new();
        encode_key(&mut key, &value, &KeyColumn::ascending(PgType::Unknown));
        RowRegion { name: name.to_owned(), value, key }
    }
}

impl std::ops::Deref for Table {
    type Target = TableDescriptor;
    fn deref(&self) -> &TableDescriptor {
        &self.descriptor
    }
}

impl PartialEq for Table {
    fn eq(&self, other: &Table) -> bool {
        std::ptr::eq(self, other) || self.descriptor == other.descriptor
    }
}

impl Table {
    /// A table from its descriptor.
    pub fn new(descriptor: TableDescriptor) -> Self {
        let primary_positions = positions(&descriptor, &descriptor.primary);
        let visible_positions =
            descriptor.columns.iter().enumerate().filter(|(_, column)| !column.hidden).map(|(at, _)| at).collect();
        let settings = TypeSettings {
            user_types: descriptor.user_types().into(),
            folding: descriptor.text_rules.folding,
            ..TypeSettings::default()
        };
        let absent: Vec<Datum> = descriptor
            .columns
            .iter()
            .map(|column| match &column.missing {
                // The text was printed by this system from a value of this very type.
                Some(text) => parse_text(text, column.ty, column.typmod, &settings).unwrap_or_default(),
                None => Datum::Null,
            })
            .collect();
        let stored = descriptor.columns.iter().zip(&absent);
        let codec = RowCodec::new(stored.map(|(column, missing)| StoredColumn {
            id: column.id,
            ty: column.ty,
            typmod: column.typmod,
            missing: missing.clone(),
        }))
        .with_types(settings.user_types)
        .only(|position| !descriptor.columns[position].is_virtual());
        let regions = descriptor.row_regions().into_iter().map(RowRegion::new).collect();
        let (size, edges) = Default::default();
        Table { descriptor, regions, codec, absent, primary_positions, visible_positions, size, edges }
    }

    /// The descriptor.
    pub fn descriptor(&self) -> &TableDescriptor {
        &self.descriptor
    }

    /// A row of which nothing is stored: what added columns read as in older rows, NULL in the others.
    pub fn absent_row(&self) -> Vec<Datum> {
        self.absent.clone()
    }

    /// Where the column of that name stands in `columns`.
    pub fn position(&self, name: &str) -> Option<usize> {
        self.descriptor.columns.iter().position(|column| is_named(&column.name, name))
    }

    /// Where the column of that ID stands in `columns`.
    pub fn position_of_id(&self, column_id: u32) -> Option<usize> {
        self.descriptor.columns.iter().position(|column| column.id == column_id)
    }

    /// Positions (in `columns`) of an index's columns, in its order.
    pub fn index_positions(&self, index: &IndexDescriptor) -> Vec<usize> {
        positions(&self.descriptor, index)
    }

    /// Whether it is REGIONAL BY ROW. Each of its indexes then begins with the region column.
    pub fn is_regional(&self) -> bool {
        !self.regions.is_empty()
    }

    /// Like [`Table::index_positions`], without an implicit region column.
    pub fn declared_positions(&self, index: &IndexDescriptor) -> Vec<usize> {
        index.declared_columns().iter().filter_map(|part| self.position_of_id(part.column_id)).collect()
    }

    /// Position (in `columns`) of the region column, if the table is REGIONAL BY ROW.
    pub fn region_position(&self) -> Option<usize> {
        self.position_of_id(self.region_column()?.id)
    }

    /// Whether this is the region column, and calls no user function. If it is generated, lookups derive it from its inputs,
    /// so each write of a row computes it again.
    pub fn is_built_in_region(&self, position: usize) -> bool {
        self.region_position() == Some(position) && self.columns[position].called_functions().next().is_none()
    }

    /// Positions (in `columns`) of the columns of these IDs.
    pub fn positions_of_ids(&self, column_ids: &[u32]) -> Vec<usize> {
        column_ids.iter().filter_map(|id| self.position_of_id(*id)).collect()
    }

    /// Where an index keeps its keys.
    pub fn keys(&self, index: &IndexDescriptor) -> IndexKeys {
        IndexKeys::of(self.descriptor.id, index)
    }

    /// The span of an index's entries, `[start, end)`.
    pub fn index_span(&self, index: &IndexDescriptor) -> (Bytes, Bytes) {
        index_span(self.descriptor.id, index.index_id)
    }

    /// The spans of an index's entries and of its large values.
    pub fn stored_spans(&self, index: &IndexDescriptor) -> impl Iterator<Item = (Bytes, Bytes)> + use<> {
        IndexKeys::all_of(self.descriptor.id, index).map(IndexKeys::span)
    }

    /// The span of everything the table has, `[start, end)`.
    pub fn span(&self) -> (Bytes, Bytes) {
        let id = u64::from(self.descriptor.id);
        (kv_types::keys::table_prefix(id).into(), kv_types::keys::table_prefix(id + 1).into())
    }
}

fn positions(descriptor: &TableDescriptor, index: &IndexDescriptor) -> Vec<usize> {
    index
        .columns
        .iter()
        .filter_map(|part| descriptor.columns.iter().position(|column| column.id == part.column_id))
        .collect()
}
