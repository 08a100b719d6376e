//! Partition keys, bounds, and the constraints that bounds imply.

use sql_catalog::definition::Constant;
use sql_catalog::pg_catalog::Context;
use sql_catalog::{ColumnDescriptor, OperatorGroup, PartitionBound, RangeDatum, Table};
use sql_context::names::quote_identifier;
use sql_types::PgType;

use crate::Printer;
use crate::deparse::{self, Style};

/// The text after PARTITION BY.
pub(crate) fn key(context: &Context, table: &Table) -> Option<String> {
    let strategy = table.partition_key.as_ref()?.strategy.name().to_uppercase();
    let keys = table.declared_partition_columns().map(|(column, class)| {
        let (key, collate) = Printer(context).index_key(table, column, Style::Plain);
        let class = class.and_then(|id| context.catalog.get::<OperatorGroup>(id));
        match class {
            Some(class) if context.is_operator_group_visible(class) => {
                format!("{key}{collate} {}", quote_identifier(&class.name))
            }
            Some(class) => format!("{key}{collate} {}", context.name_in_schema(class.schema_id, &class.name)),
            None => key + &collate,
        }
    });
    Some(format!("{strategy} ({})", list(keys)))
}

/// `FOR VALUES …` or `DEFAULT`.
pub fn bound(context: &Context, table: &Table) -> Option<String> {
    let types = Vec::from_iter(context.catalog.partition_parent(table)?.partition_columns().map(|column| column.ty));
    let tuple = |datums: &[RangeDatum]| {
        list(datums.iter().zip(&types).map(|(datum, ty)| match datum {
            RangeDatum::MinValue => "MINVALUE".to_owned(),
            RangeDatum::Value(value) => deparse::value(context, value, *ty, false),
            RangeDatum::MaxValue => "MAXVALUE".to_owned(),
        }))
    };

    Some(match table.partition_bound.as_ref()? {
        PartitionBound::Default => "DEFAULT".to_owned(),
        PartitionBound::List(values) => {
            format!(
                "FOR VALUES IN ({})",
                list(values.iter().map(|value| deparse::value(context, value, types[0], false)))
            )
        }
        PartitionBound::Range { from, to } => format!("FOR VALUES FROM ({}) TO ({})", tuple(from), tuple(to)),
        PartitionBound::Hash { modulus, remainder } => {
            format!("FOR VALUES WITH (modulus {modulus}, remainder {remainder})")
        }
    })
}

/// The condition that the bounds of a partition and its ancestors put on its rows; `None` if there is none.
pub(crate) fn constraint<'a>(context: &'a Context, mut table: &'a Table) -> Option<String> {
    let mut levels = Vec::new();
    while let Some(parent) = context.catalog.partition_parent(table) {
        levels.push(Conditions::new(context, parent).of(table.partition_bound.as_ref()?));
        table = parent;
    }
    joined(levels.into_iter().rev().flatten().collect(), "AND")
}

/// Prints the bounds of one table's partitions as lists of conjuncts.
struct Conditions<'a> {
    context: &'a Context,
    parent: u32,
    /// The text and the type of each key.
    keys: Vec<(String, PgType)>,
}

impl<'a> Conditions<'a> {
    fn new(context: &'a Context, parent: &Table) -> Self {
        let key = |column: &ColumnDescriptor| match &column.generated {
            Some(expression) => (Printer(context).expression(expression, Some(parent)), column.ty),
            None => (quote_identifier(&column.name), column.ty),
        };
        let keys = parent.declared_partition_columns().map(|(column, _)| key(column)).collect();
        Conditions { context, parent: parent.id, keys }
    }

    fn of(&self, bound: &PartitionBound) -> Vec<String> {
        match bound {
            PartitionBound::Default => {
                Vec::from_iter(joined(self.of_siblings(), "AND").map(|any| format!("(NOT {any})")))
            }
            PartitionBound::List(values) => self.of_list(values),
            PartitionBound::Range { from, to } => self.not_null().chain(self.of_range(from, to)).collect(),
            PartitionBound::Hash { modulus, remainder } => {
                let keys = list(self.keys.iter().map(|(key, _)| key.clone()));
                vec![format!("satisfies_hash_partition('{}'::oid, {modulus}, {remainder}, {keys})", self.parent)]
            }
        }
    }

    /// Holds for the rows of all partitions but the default one.
    fn of_siblings(&self) -> Vec<String> {
        let mut values = Vec::new();
        let mut ranges = Vec::new();
        for sibling in self.context.catalog.children(self.parent) {
            match &sibling.partition_bound {
                Some(PartitionBound::List(own)) => values.extend_from_slice(own),
                Some(PartitionBound::Range { from, to }) => {
                    ranges.push(joined(self.of_range(from, to), "AND").unwrap_or_else(|| "true".to_owned()));
                }
                _ => {}
            }
        }

        match joined(ranges, "OR") {
            Some(any) => self.not_null().chain([any]).collect(),
            None if values.is_empty() => Vec::new(),
            None => self.of_list(&values),
        }
    }

    fn of_list(&self, values: &[Constant]) -> Vec<String> {
        let (key, ty) = &self.keys[0];
        let present = Vec::from_iter(values.iter().filter(|value| **value != Constant::Null));
        let matches = if present.len() > 1 && !ty.is_array() {
            let elements = present.iter().map(|value| deparse::value(self.context, value, *ty, true));
            Some(format!("({key} = ANY (ARRAY[{}]))", list(elements)))
        } else {
            joined(present.iter().map(|value| self.comparison(0, "=", value)).collect(), "OR")
        };

        if present.len() == values.len() {
            return self.not_null().chain(matches).collect();
        }
        Vec::from_iter(joined(std::iter::once(format!("({key} IS NULL)")).chain(matches).collect(), "OR"))
    }

    fn of_range(&self, from: &[RangeDatum], to: &[RangeDatum]) -> Vec<String> {
        let mut conditions = Vec::new();
        for (at, (lower, upper)) in from.iter().zip(to).enumerate() {
            match lower {
                RangeDatum::Value(value) if lower == upper => conditions.push(self.comparison(at, "=", value)),
                _ => break,
            }
        }

        let first = conditions.len();
        conditions.extend(self.of_range_end(from, first, true));
        conditions.extend(self.of_range_end(to, first, false));
        conditions
    }

    /// Compares the keys from position `first` on with one end of a range.
    fn of_range_end(&self, end: &[RangeDatum], first: usize, is_lower: bool) -> Option<String> {
        let mut alternatives = Vec::new();
        let mut equalities = Vec::new();
        for (at, datum) in end.iter().enumerate().skip(first) {
            let RangeDatum::Value(value) = datum else { break };
            let operator = match (is_lower, end.get(at + 1)) {
                (true, None | Some(RangeDatum::MinValue)) => ">=",
                (true, _) => ">",
                (false, Some(RangeDatum::MaxValue)) => "<=",
                (false, _) => "<",
            };
            let conjuncts = equalities.iter().cloned().chain([self.comparison(at, operator, value)]);
            alternatives.extend(joined(conjuncts.collect(), "AND"));
            equalities.push(self.comparison(at, "=", value));
        }
        joined(alternatives, "OR")
    }

    fn not_null(&self) -> impl Iterator<Item = String> {
        self.keys.iter().map(|(key, _)| format!("({key} IS NOT NULL)"))
    }

    fn comparison(&self, position: usize, operator: &str, value: &Constant) -> String {
        let (key, ty) = &self.keys[position];
        format!("({key} {operator} {})", deparse::value(self.context, value, *ty, true))
    }
}

fn list(items: impl Iterator<Item = String>) -> String {
    Vec::from_iter(items).join(", ")
}

fn joined(mut conditions: Vec<String>, operator: &str) -> Option<String> {
    if conditions.len() > 1 {
        Some(format!("({})", conditions.join(&format!(" {operator} "))))
    } else {
        conditions.pop()
    }
}
