//! What a statement asks of an index, be it by CREATE INDEX or by a constraint.

use std::ops::RangeInclusive;

use sql_bind::normalize;
use sql_error::{SqlError, code};
use sql_parser::Annotations;
use sqlparser::ast::{self, Expr, IndexOption, IndexType};

/// How many buckets a hash-sharded index may have, and has unless it says. Each is a range at least, and a request of every scan.
const BUCKET_COUNTS: RangeInclusive<u32> = 2..=256;
const DEFAULT_BUCKET_COUNT: u32 = 16;

/// An index to be made.
pub(super) struct IndexDefinition {
    pub name: Option<String>,
    /// Name, descending, NULLs first.
    pub columns: Vec<(String, bool, bool)>,
    pub unique: bool,
    /// Whether it belongs to a constraint.
    pub constraint: bool,
    pub bucket_count: Option<u32>,
}

impl IndexDefinition {
    /// That of CREATE INDEX, under its name without a schema.
    pub fn of_statement(
        name: Option<String>,
        create: &ast::CreateIndex,
        annotations: &Annotations,
    ) -> Result<Self, SqlError> {
        if create.with.iter().any(|parameter| parameter.to_string().to_lowercase().contains("bucket_count")) {
            return Err(SqlError::new(code::INVALID_PARAMETER_VALUE, "\"bucket_count\" must follow USING HASH")
                .hint("Write CREATE INDEX ON t (c) USING HASH WITH (bucket_count = 8)."));
        }
        let columns = index_columns(&create.columns)?;
        let bucket_count = bucket_count(&create.index_options, annotations.bucket_count(&create.columns))?;
        Ok(IndexDefinition { name, columns, unique: create.unique, constraint: false, bucket_count })
    }

    /// That of PRIMARY KEY.
    pub fn of_primary_key(primary: &ast::PrimaryKeyConstraint, annotations: &Annotations) -> Result<Self, SqlError> {
        refuse_deferral(primary.characteristics.as_ref())?;
        Self::of_constraint(primary.name.as_ref(), &primary.columns, &primary.index_options, annotations)
    }

    /// That of UNIQUE.
    pub fn of_unique(unique: &ast::UniqueConstraint, annotations: &Annotations) -> Result<Self, SqlError> {
        refuse_deferral(unique.characteristics.as_ref())?;
        if unique.nulls_distinct == ast::NullsDistinctOption::NotDistinct {
            return Err(SqlError::unsupported("NULLS NOT DISTINCT"));
        }
        Self::of_constraint(unique.name.as_ref(), &unique.columns, &unique.index_options, annotations)
    }

    /// The same under the name that stands before a column's constraint.
    pub fn named(self, name: Option<String>) -> Self {
        IndexDefinition { name, ..self }
    }

    fn of_constraint(
        name: Option<&ast::Ident>,
        columns: &[ast::IndexColumn],
        options: &[IndexOption],
        annotations: &Annotations,
    ) -> Result<Self, SqlError> {
        let (columns, bucket_count) =
            (index_columns(columns)?, bucket_count(options, annotations.bucket_count(columns))?);
        Ok(IndexDefinition { name: name.map(normalize), columns, unique: true, constraint: true, bucket_count })
    }
}

/// Of what stands behind an index's columns, with the `bucket_count` that is written there.
fn bucket_count(options: &[IndexOption], written: Option<&str>) -> Result<Option<u32>, SqlError> {
    match (options, written) {
        ([], _) => Ok(None),
        ([IndexOption::Using(IndexType::Hash)], None) => Ok(Some(DEFAULT_BUCKET_COUNT)),
        ([IndexOption::Using(IndexType::Hash)], Some(count)) => {
            count.parse().ok().filter(|count| BUCKET_COUNTS.contains(count)).map(Some).ok_or_else(|| {
                let (least, most) = BUCKET_COUNTS.into_inner();
                SqlError::new(
                    code::INVALID_PARAMETER_VALUE,
                    format!("value {count} out of bounds for option \"bucket_count\""),
                )
                .detail(format!("Valid values are between \"{least}\" and \"{most}\"."))
            })
        }
        ([.., last], _) => Err(SqlError::unsupported(format!("{last} behind the columns of an index"))),
    }
}

/// The columns of an index: name, descending, NULLs first.
fn index_columns(columns: &[ast::IndexColumn]) -> Result<Vec<(String, bool, bool)>, SqlError> {
    columns
        .iter()
        .map(|column| match &column.column.expr {
            Expr::Identifier(ident) => {
                let descending = column.column.options.asc == Some(false);
                // NULLs are larger than everything else.
                let nulls_first = column.column.options.nulls_first.unwrap_or(descending);
                Ok((normalize(ident), descending, nulls_first))
            }
            other => Err(SqlError::unsupported(format!("an index on the expression {other}"))),
        })
        .collect()
}

/// Constraints are checked as each statement writes.
fn refuse_deferral(asked: Option<&ast::ConstraintCharacteristics>) -> Result<(), SqlError> {
    let Some(asked) = asked else { return Ok(()) };
    if asked.deferrable == Some(true) || asked.initially == Some(ast::DeferrableInitial::Deferred) {
        return Err(SqlError::unsupported("a DEFERRABLE constraint"));
    }
    refuse_unenforced(asked.enforced)
}

pub(super) fn refuse_unenforced(enforced: Option<bool>) -> Result<(), SqlError> {
    match enforced {
        Some(false) => Err(SqlError::unsupported("a NOT ENFORCED constraint")),
        _ => Ok(()),
    }
}
