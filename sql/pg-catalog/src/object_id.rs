//! How clients refer to an object: by a system table and an OID in it.

use sql_catalog::Catalog;
use sql_catalog::dependency::{ObjectAddress, Part};
use sql_catalog::pg_catalog::{layout, oid_argument};
use sql_error::{SqlError, code};
use sql_types::{Datum, PgType};

/// The columns `classid`, `objid` and `objsubid` of `pg_depend`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ObjectId {
    /// The system table that lists the object.
    pub class: &'static str,
    /// Its OID there.
    pub id: u32,
    /// The number of a column, or 0.
    pub column: u32,
}

impl ObjectId {
    /// An object that is not a column.
    pub const fn new(class: &'static str, id: u32) -> Self {
        ObjectId { class, id, column: 0 }
    }

    /// The values of the three columns.
    pub fn values(self) -> [Datum; 3] {
        let class = layout::table("pg_catalog", self.class).map_or(0, |table| table.oid);
        [Datum::Oid(class), Datum::Oid(self.id), Datum::Int4(self.column as i32)]
    }

    /// Reads them from the arguments of a function.
    pub(crate) fn from_arguments(arguments: &[Datum]) -> Result<Self, SqlError> {
        let [class_id, id] = [0, 1].map(|position| oid_argument(arguments, position).unwrap_or(0));
        let class = layout::table_by_oid(class_id)
            .filter(|table| table.name == "pg_largeobject" || table.position("oid").is_some())
            .ok_or_else(|| SqlError::new(code::UNDEFINED_OBJECT, format!("unrecognized object class: {class_id}")))?;

        // System columns have negative numbers.
        let column = arguments[2].as_i64().map(|number| number as u32).or_else(|| oid_argument(arguments, 2));
        Ok(ObjectId { class: class.name, id, column: column.filter(|_| class.name == "pg_class").unwrap_or(0) })
    }

    /// The ID of a vertex of the graph. A domain's default has that of the domain.
    pub(crate) fn of(catalog: &Catalog, object: ObjectAddress) -> Self {
        let id = object.descriptor;

        let (class, id, column) = match (object.part, catalog.type_by_id(id)) {
            (Part::Whole | Part::Default(_), Some(_)) => ("pg_type", id, 0),
            (Part::ArrayType, ty) => {
                let element = ty.map_or_else(|| PgType::row_of(id), |ty| ty.pg_type());
                ("pg_type", element.array().map_or(id, |array| array.oid()), 0)
            }
            (Part::Column(attribute), Some(ty)) => ("pg_class", ty.relation_id(), attribute),
            (Part::Whole, None) => (catalog.header(id).map_or("pg_class", |object| object.kind.system_table), id, 0),
            (Part::RowType, _) => ("pg_type", PgType::row_of(id).oid(), 0),
            (Part::Column(column), _) => ("pg_class", id, column),
            (Part::Default(column), _) => ("pg_attrdef", default_id(id, column), 0),
            (Part::Rule, _) => ("pg_rewrite", id, 0),
            (Part::Index(index), _) => ("pg_class", index, 0),
            (Part::Constraint(constraint), _) => ("pg_constraint", constraint, 0),
            (Part::Trigger(trigger), _) => ("pg_trigger", trigger, 0),
            (Part::Policy(policy), _) => ("pg_policy", policy, 0),
            (Part::Statistics(statistics), _) => ("pg_statistic_ext", statistics, 0),
            (Part::PublishedTable(member), _) => ("pg_publication_rel", member, 0),
            (Part::PublishedSchema(member), _) => ("pg_publication_namespace", member, 0),
        };
        ObjectId { class, id, column }
    }
}

/// The OID of a column's default: made of the table's and the column's, apart from all OIDs given to objects.
pub(crate) fn default_id(table_id: u32, column_id: u32) -> u32 {
    0x8000_0000 | (table_id.wrapping_mul(1 << 11) & 0x7fff_f800) | (column_id & 0x7ff)
}
