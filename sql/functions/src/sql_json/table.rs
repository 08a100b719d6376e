//! `JSON_TABLE`. The rows of sibling nested paths follow each other, and are outer-joined to their parent's row.

use std::ops::Range;
use std::sync::Arc;

use sql_error::checkpoint;
use sql_types::json_path::{self, Path};
use sql_types::sql_json::{Behavior, Column, Construct, Form, Level, PathFunction};
use sql_types::{Datum, Field, JsonbRef};

use super::query::{Context, Request, document};
use super::{Operands, Result};
use crate::json_path::{Goal, is_suppressible};
use crate::registry::Rows;

/// A decoded `JSON_TABLE`.
pub(super) struct Table {
    construct: Construct,
    root: Plan,
    width: usize,
}

/// A level with its parsed paths.
struct Plan {
    columns: Vec<Column>,
    path: Path,
    sources: Vec<Option<(PathFunction, Path)>>,
    /// The positions of its own columns in a row.
    positions: Range<usize>,
    nested: Vec<Plan>,
}

struct Scan<'a> {
    context: Context<'a>,
    fields: &'a Arc<[Field]>,
    /// `ERROR ON ERROR`.
    reports_errors: bool,
    /// The columns of the levels that have no current item are NULL.
    row: Vec<Datum>,
    rows: Vec<Datum>,
}

pub(super) fn rows(operands: Operands<'_>, table: &Table) -> Result<Rows> {
    let Table { construct, root, width } = table;
    let Datum::Record(nulls) = &operands.values[1] else { return Err(Construct::invalid()) };
    if *width != nulls.fields.len() {
        return Err(Construct::invalid());
    }

    let mut scan = Scan {
        context: Context::new(operands, construct)?,
        fields: &nulls.fields,
        reports_errors: construct.output.on_error == Some(Behavior::Error),
        row: vec![Datum::Null; *width],
        rows: Vec::new(),
    };
    if let Some(document) = document(operands, construct)? {
        scan.add_rows(root, document.root())?;
    }
    Ok(Box::new(scan.rows.into_iter().map(Ok)))
}

impl Table {
    pub fn decode(text: &str) -> Result<Table> {
        let construct = Construct::decode(text)?;
        let Form::Table(level) = &construct.form else { return Err(Construct::invalid()) };

        let mut width = 0;
        let root = Plan::new(level, &mut width)?;
        Ok(Table { construct, root, width })
    }
}

impl Plan {
    /// `width` counts the columns so far.
    fn new(level: &Level, width: &mut usize) -> Result<Plan> {
        let mut sources = Vec::new();
        for column in &level.columns {
            sources.push(match &column.source {
                Some((function, path)) => Some((*function, json_path::parse(path)?)),
                None => None,
            });
        }
        let positions = *width..*width + sources.len();
        *width = positions.end;

        let nested = level.nested.iter().map(|inner| Plan::new(inner, width)).collect::<Result<_>>()?;
        Ok(Plan { columns: level.columns.clone(), path: json_path::parse(&level.path)?, sources, positions, nested })
    }
}

impl Scan<'_> {
    fn add_rows(&mut self, plan: &Plan, root: JsonbRef<'_>) -> Result<()> {
        let items: Vec<sql_types::Jsonb> = match self.context.find(&plan.path, root, Goal::Items) {
            (_, Some(error)) if self.reports_errors || !is_suppressible(&error) => return Err(error),
            (_, Some(_)) => Vec::new(),
            (items, None) => items.iter().map(|item| item.value().into()).collect(),
        };

        for (number, item) in (1..).zip(&items) {
            for ((position, column), source) in plan.positions.clone().zip(&plan.columns).zip(&plan.sources) {
                let (ty, name) = (&self.fields[position].ty, Some(column.name.as_str()));
                self.row[position] = match source {
                    Some((function, path)) => {
                        let function = function.for_column(ty.base);
                        let request = Request { function, path, output: &column.output, ty, column: name };
                        self.context.apply(&request, item.root())?
                    }
                    None if ty.base == sql_types::PgType::Int4 => Datum::Int4(number),
                    None => return Err(Construct::invalid()),
                };
            }

            let count = self.rows.len();
            plan.nested.iter().try_for_each(|inner| self.add_rows(inner, item.root()))?;
            if self.rows.len() == count {
                checkpoint::allocate(self.row.iter().map(|value| size_of::<Datum>() + value.heap_bytes()).sum());
                self.rows.push(Datum::record(self.fields.clone(), self.row.clone())?);
            }
        }

        self.row[plan.positions.clone()].fill(Datum::Null);
        Ok(())
    }
}
