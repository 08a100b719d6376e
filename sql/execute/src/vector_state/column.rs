//! The indexed column of a vector index, and how its values become points.

use sql_catalog::{IndexDescriptor, Table};
use sql_error::SqlError;
use sql_extensions::vector::Distance;
use sql_types::Datum;
use sql_types::special::vector::components;
use sql_vector::{Metric, Space};

use super::keys::NodeId;

/// The last column of a vector index.
#[derive(Clone, Copy)]
pub(crate) struct VectorColumn {
    /// Its position in the table.
    pub position: usize,
    pub distance: Distance,
    pub dimensions: usize,
}

impl VectorColumn {
    pub fn of(table: &Table, index: &IndexDescriptor) -> Result<VectorColumn, SqlError> {
        let found = index.vector_parts().and_then(|(_, id, distance)| Some((table.position_of_id(id)?, distance)));
        let (position, distance) =
            found.ok_or_else(|| SqlError::internal(format!("index \"{}\" has no vector column", index.name)))?;
        Ok(VectorColumn { position, distance, dimensions: table.columns[position].typmod.max(1) as usize })
    }

    /// L1 and Jaccard distances have no codes of their own. The nearest by a similar measure are their candidates.
    pub fn space(&self, seed: u64) -> Space {
        let metric = match self.distance {
            Distance::L2 | Distance::L1 | Distance::Hamming => Metric::Euclidean,
            Distance::Cosine | Distance::Jaccard => Metric::Cosine,
            Distance::InnerProduct => Metric::InnerProduct,
        };
        Space::new(metric, self.dimensions, seed)
    }

    /// The leaf of a value in a tree without a head.
    pub fn reserved_leaf(&self, value: &Datum) -> NodeId {
        match value {
            Datum::Null => NodeId::NULLS,
            _ if self.distance == Distance::Cosine && components(value).all(|x| x == 0.0) => NodeId::ZEROS,
            _ => NodeId::INITIAL,
        }
    }
}

/// The point of a vector or a bit string; the origin for NULL.
pub(crate) fn point_of(space: &Space, value: &Datum) -> Vec<f32> {
    space.point(match value {
        Datum::Bits(bits) => bits.iter().map(|bit| f32::from(*bit)).collect(),
        vector => components(vector).collect(),
    })
}
