//! An index of the `pg_proc` entries that are built in or come from an extension, by OID, name, operator and cast.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use sql_context::Row;
use sql_types::{Datum, PgType};

use super::{builtin, layout};
use crate::Extension;

/// A function that privileges can be granted on by its OID.
#[derive(Debug)]
pub struct BuiltInFunction {
    /// OID.
    pub id: u32,
    /// The name, without a schema.
    pub name: &'static str,
    /// The OIDs of its input types.
    pub inputs: Vec<u32>,
    /// Whether it is an aggregate.
    pub is_aggregate: bool,
    /// The extension that provides it.
    pub extension: Option<&'static str>,
    /// The number of inputs with a default.
    defaults: usize,
    /// The element type of its VARIADIC input, or 0.
    variadic: u32,
}

#[derive(Default)]
struct Index {
    by_oid: BTreeMap<u32, BuiltInFunction>,
    /// Has the symbols of operators too.
    by_name: BTreeMap<&'static str, Vec<u32>>,
    by_cast: BTreeMap<(u32, u32), u32>,
}

static INDEX: LazyLock<Index> = LazyLock::new(|| {
    /// The position of `pg_operator.oprcode`.
    const OPERATOR_FUNCTION: usize = 12;

    let _suspended = sql_error::checkpoint::suspend();
    let rows = |name: &str| layout::table("pg_catalog", name).map(builtin::rows).unwrap_or_default();
    let mut index = Index::default();

    for function in rows("pg_proc").iter().map(BuiltInFunction::of_row) {
        index.by_name.entry(function.name).or_default().push(function.id);
        index.by_oid.insert(function.id, function);
    }
    for row in rows("pg_operator") {
        index.by_name.entry(row[1].as_str().unwrap_or_default()).or_default().push(number(&row[OPERATOR_FUNCTION]));
    }
    for row in rows("pg_cast") {
        index.by_cast.insert((number(&row[1]), number(&row[2])), number(&row[3]));
    }

    for extension in Extension::all() {
        for member in extension.members() {
            let id = member.operator_of.unwrap_or(member.oid);
            index.by_name.entry(member.name).or_default().push(id);
            index.by_oid.entry(id).or_insert(BuiltInFunction {
                id,
                name: member.name,
                inputs: member.args,
                is_aggregate: false,
                extension: Some(extension.name),
                defaults: 0,
                variadic: 0,
            });
        }
    }
    index
});

impl BuiltInFunction {
    /// All of them, by OID.
    pub fn all() -> impl Iterator<Item = &'static BuiltInFunction> {
        INDEX.by_oid.values()
    }

    /// The function with this OID.
    pub fn by_oid(id: u32) -> Option<&'static BuiltInFunction> {
        INDEX.by_oid.get(&id)
    }

    /// The functions of a name, or those behind the operators of a symbol. Those of extensions come last.
    pub fn named(name: &str) -> Vec<&'static BuiltInFunction> {
        INDEX.by_name.get(name).into_iter().flatten().filter_map(|id| Self::by_oid(*id)).collect()
    }

    /// The function behind a cast. The cast of a type to itself applies a type modifier.
    pub fn of_cast(from: PgType, to: PgType) -> Option<&'static BuiltInFunction> {
        Self::by_oid(*INDEX.by_cast.get(&(from.oid(), to.oid()))?)
    }

    /// The declared types of the arguments, if it can be called with so many.
    pub fn argument_types(&self, count: usize) -> Option<Vec<PgType>> {
        let mut inputs = self.inputs.clone();
        if count + self.defaults < inputs.len() || (count > inputs.len() && self.variadic == 0) {
            return None;
        }

        if self.variadic != 0 {
            inputs.pop();
        }
        inputs.resize(count, self.variadic);
        inputs.into_iter().map(PgType::from_oid).collect()
    }

    fn of_row(row: &'static Row) -> BuiltInFunction {
        /// The positions of `provariadic`, `prokind`, `pronargdefaults` and `proargtypes`.
        const POSITIONS: [usize; 4] = [7, 9, 17, 19];

        let [variadic, kind, defaults, inputs] = POSITIONS.map(|position| &row[position]);
        BuiltInFunction {
            id: number(&row[0]),
            name: row[1].as_str().unwrap_or_default(),
            inputs: inputs.elements().iter().map(number).collect(),
            is_aggregate: kind.as_str() == Some("a"),
            extension: None,
            defaults: number(defaults) as usize,
            variadic: number(variadic),
        }
    }
}

fn number(value: &Datum) -> u32 {
    value.as_i64().unwrap_or(0) as u32
}
