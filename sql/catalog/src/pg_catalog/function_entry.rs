//! One description for built-in and user-defined functions, for the objects that can be defined by either.

use sql_context::Row;
use sql_types::PgType;

use super::{builtin, layout};
use crate::{Catalog, Extension, RoutineDescriptor};

/// The positions of `prokind`, `proisstrict`, `proretset`, `prorettype` and `proargtypes`.
const POSITIONS: [usize; 5] = [9, 12, 13, 18, 19];

/// Part of a row of `pg_proc`.
#[derive(Clone, Debug)]
pub struct FunctionEntry {
    /// OID.
    pub id: u32,
    /// The name, without a schema.
    pub name: String,
    /// The declared types of its inputs. Types that Meridian lacks, such as `internal`, appear as `void`.
    pub inputs: Vec<PgType>,
    /// The declared type of its result.
    pub result: PgType,
    /// It is neither an aggregate, a window function nor a procedure.
    pub is_plain: bool,
    /// It is not called for a NULL argument.
    pub is_strict: bool,
    /// It returns any number of values.
    pub returns_set: bool,
}

impl FunctionEntry {
    /// The function with this OID.
    pub fn by_oid(catalog: &Catalog, id: u32) -> Option<Self> {
        catalog
            .routine(id)
            .map(|routine| Self::of_routine(routine))
            .or_else(|| Self::of_row(builtin::row_of("pg_proc", id)?))
            .or_else(|| Extension::all().iter().flat_map(Self::of_extension).find(|function| function.id == id))
    }

    /// The built-in functions of a name.
    pub fn built_in(name: &str) -> Vec<Self> {
        let rows = layout::table("pg_catalog", "pg_proc").into_iter().flat_map(builtin::rows);
        rows.filter(|row| row[1].as_str() == Some(name)).filter_map(Self::of_row).collect()
    }

    /// The functions of an extension that take one of its types. Their users depend on the extension through that type.
    pub fn of_extension(extension: &'static Extension) -> Vec<Self> {
        let members = extension.members().into_iter().filter(|member| member.operator_of.is_none());
        let entries = members.filter_map(|member| {
            let function = member.function?;
            extension.pg_types().any(|ty| function.args.contains(&ty)).then(|| FunctionEntry {
                id: member.oid,
                name: member.name.to_owned(),
                inputs: function.args.to_vec(),
                result: function.result,
                is_plain: true,
                is_strict: function.is_strict,
                returns_set: function.returns_set,
            })
        });
        entries.collect()
    }

    /// Describes a user-defined function.
    pub fn of_routine(routine: &RoutineDescriptor) -> Self {
        FunctionEntry {
            id: routine.id,
            name: routine.name.clone(),
            inputs: routine.inputs().map(|input| input.ty.pg_type()).collect(),
            result: routine.result.pg_type(),
            is_plain: routine.aggregate.is_none() && !routine.is_procedure,
            is_strict: routine.is_strict,
            returns_set: routine.returns_set,
        }
    }

    fn of_row(row: &Row) -> Option<Self> {
        let [kind, is_strict, returns_set, result, inputs] = POSITIONS.map(|position| &row[position]);
        let type_of = |oid: Option<i64>| oid.and_then(|oid| PgType::from_oid(oid as u32)).unwrap_or(PgType::Void);

        Some(FunctionEntry {
            id: row[0].as_i64()? as u32,
            name: row[1].as_str()?.to_owned(),
            inputs: inputs.elements().iter().map(|oid| type_of(oid.as_i64())).collect(),
            result: type_of(result.as_i64()),
            is_plain: kind.as_str() == Some("f"),
            is_strict: is_strict.as_bool()?,
            returns_set: returns_set.as_bool()?,
        })
    }
}
