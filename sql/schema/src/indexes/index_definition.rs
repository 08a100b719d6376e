//! The requested properties of an index, from CREATE INDEX or from a constraint.

use std::ops::RangeInclusive;

use sql_bind::normalize;
use sql_catalog::definition::StoredDefinition;
use sql_catalog::pg_catalog::{Context, OperatorClass};
use sql_catalog::{Deferrability, Exclusion, Extension, IndexDescriptor, IndexMethod, Table};
use sql_context::activity::Activity;
use sql_error::{SqlError, code};
use sql_parser::ExclusionConstraint;
use sql_parser::ddl::{CreateIndex, HashSharding, KeyConstraint};
use sqlparser::ast::{self, Expr};

use crate::indexes::storage_parameters::{Parameters, Target, validated, without_invalid};

/// Valid bucket counts of a hash-sharded index. Each bucket costs a range, and a request in every scan.
const BUCKET_COUNTS: RangeInclusive<u32> = 2..=256;
const DEFAULT_BUCKET_COUNT: u32 = 16;

/// An index to create.
#[derive(Default)]
pub(crate) struct IndexDefinition {
    pub name: Option<String>,
    pub elements: Vec<Element>,
    /// As [`IndexDescriptor::class_options`].
    pub class_options: Vec<Parameters>,
    /// The INCLUDE columns.
    pub included: Vec<String>,
    pub method: IndexMethod,
    pub predicate: Option<IndexExpression>,
    pub unique: bool,
    pub nulls_not_distinct: bool,
    /// Whether it belongs to a constraint.
    pub constraint: bool,
    pub deferrability: Deferrability,
    pub exclusion: Option<Exclusion>,
    pub bucket_count: Option<u32>,
    pub options: Parameters,
    /// Whether it is copied from another index, as for LIKE or a partition.
    pub is_copy: bool,
}

/// A key column or expression.
pub(crate) struct Element {
    pub expr: IndexExpression,
    /// The declared collation of a key that is copied from another index.
    pub collation: Option<sql_types::Collation>,
    pub descending: bool,
    pub nulls_first: bool,
    pub operator_class: Option<String>,
}

/// A key or the predicate of an index.
pub(crate) enum IndexExpression {
    /// A column name or an expression from the statement.
    Written(Box<Expr>),
    /// An expression of another index, and its type.
    Copied(StoredDefinition, sql_types::Type),
}

impl IndexDefinition {
    /// The index of CREATE INDEX. `name` is unqualified.
    pub fn of_statement(name: Option<String>, create: &CreateIndex, session: &Activity) -> Result<Self, SqlError> {
        if create.with.iter().any(|parameter| parameter.to_string().to_lowercase().contains("bucket_count")) {
            return Err(SqlError::new(code::INVALID_PARAMETER_VALUE, "\"bucket_count\" must follow USING HASH")
                .hint("Write CREATE INDEX ON t (c) USING HASH WITH (bucket_count = 8)."));
        }

        let method = method(create)?;
        let target = Target::Index(method.name());
        Ok(IndexDefinition {
            name,
            elements: elements(&create.columns),
            class_options: class_options(&create.columns, &create.class_options)?,
            included: create.include.iter().map(normalize).collect(),
            method,
            options: validated(&without_invalid(&create.with, target, session), target)?,
            predicate: create.predicate.as_ref().map(IndexExpression::written),
            unique: create.unique,
            nulls_not_distinct: create.nulls_not_distinct,
            bucket_count: bucket_count(create.sharding.as_ref())?,
            ..IndexDefinition::default()
        })
    }

    /// The index of a PRIMARY KEY constraint.
    pub fn of_primary_key(primary: &KeyConstraint) -> Result<Self, SqlError> {
        Ok(IndexDefinition {
            deferrability: enforced_deferrability(primary.characteristics)?,
            ..Self::of_key(primary)?
        })
    }

    /// The index of a UNIQUE constraint.
    pub fn of_unique(unique: &KeyConstraint) -> Result<Self, SqlError> {
        Ok(IndexDefinition {
            nulls_not_distinct: unique.nulls_not_distinct,
            deferrability: enforced_deferrability(unique.characteristics)?,
            ..Self::of_key(unique)?
        })
    }

    /// The index of an EXCLUDE constraint.
    pub fn of_exclusion(exclusion: &ExclusionConstraint, context: &Context) -> Result<Self, SqlError> {
        check_operator_schemas(exclusion, context)?;
        let method = method_named(exclusion.method.as_ref())?.name().to_owned();
        // Conflicts are checked only from the newer row, so the operators must be commutative.
        let commutative: &[&str] = match &*method {
            "btree" | "hash" => &["="],
            "gist" | "spgist" => &["=", "<>", "&&", "-|-", "~="],
            other => return Err(SqlError::unsupported(format!("EXCLUDE USING {other}"))),
        };
        if let Some(operator) = exclusion.operators.iter().find(|operator| !commutative.contains(&operator.as_str())) {
            let message = format!("operator {operator} cannot be used in an exclusion constraint using {method}");
            return Err(SqlError::new(code::WRONG_OBJECT_TYPE, message));
        }
        Ok(IndexDefinition {
            name: exclusion.name.as_ref().map(normalize),
            elements: elements(&exclusion.elements),
            class_options: class_options(&exclusion.elements, &exclusion.class_options)?,
            included: exclusion.include.iter().map(normalize).collect(),
            predicate: exclusion.predicate.as_ref().map(IndexExpression::written),
            constraint: true,
            deferrability: enforced_deferrability(exclusion.characteristics)?,
            options: validated(&exclusion.options, Target::Index(&method))?,
            exclusion: Some(Exclusion { method, operators: exclusion.operators.clone(), is_temporal_key: false }),
            ..IndexDefinition::default()
        })
    }

    /// An unnamed copy of an existing index.
    pub fn like(table: &Table, index: &IndexDescriptor) -> Result<Self, SqlError> {
        let expr = |id: u32| -> Result<IndexExpression, SqlError> {
            let column = table.column_by_id(id).ok_or_else(|| SqlError::internal("an indexed column is missing"))?;
            Ok(match column.generated.as_ref().filter(|_| column.is_virtual()) {
                Some(expression) => IndexExpression::Copied(expression.clone(), column.full_type()),
                None => IndexExpression::written(&Expr::Identifier(ast::Ident::with_quote('"', &column.name))),
            })
        };

        let elements = index.declared_columns().iter().map(|part| {
            Ok(Element {
                expr: expr(part.column_id)?,
                collation: part.collation.declared,
                descending: part.descending,
                nulls_first: part.nulls_first,
                operator_class: index.operator_class(part.column_id).map(str::to_owned),
            })
        });
        Ok(IndexDefinition {
            name: None,
            elements: elements.collect::<Result<_, SqlError>>()?,
            predicate: index.predicate.map(expr).transpose()?,
            included: index.included.iter().filter_map(|id| Some(table.column_by_id(*id)?.name.clone())).collect(),
            method: index.method,
            class_options: index.class_options.clone(),
            unique: index.unique,
            nulls_not_distinct: index.nulls_not_distinct,
            constraint: index.constraint,
            deferrability: index.deferrability,
            exclusion: index.exclusion.clone(),
            bucket_count: index.bucket_count,
            options: index.options.clone(),
            is_copy: true,
        })
    }

    /// Sets the name, which a column constraint has in its CONSTRAINT clause.
    pub fn named(self, name: Option<String>) -> Self {
        IndexDefinition { name, ..self }
    }

    fn of_key(key: &KeyConstraint) -> Result<Self, SqlError> {
        let KeyConstraint { name, columns, .. } = key;
        if columns.iter().any(|column| !matches!(column.column.expr, Expr::Identifier(_))) {
            return Err(SqlError::syntax("a key consists of the names of columns").hint("Use CREATE UNIQUE INDEX."));
        }

        let exclusion = key.without_overlaps.then(|| temporal_exclusion(key)).transpose()?;
        let mut options = validated(&key.with, Target::Index(if key.without_overlaps { "gist" } else { "btree" }))?;
        let dumped = take_dumped_sharding(&mut options);
        Ok(IndexDefinition {
            name: name.as_ref().map(normalize),
            elements: elements(columns),
            included: key.include.iter().map(normalize).collect(),
            unique: exclusion.is_none(),
            exclusion,
            constraint: true,
            options,
            bucket_count: bucket_count(key.sharding.as_ref().or(dumped.as_ref()))?,
            ..IndexDefinition::default()
        })
    }
}

impl IndexExpression {
    fn written(expr: &Expr) -> Self {
        IndexExpression::Written(Box::new(expr.clone()))
    }
}

/// The exclusion constraint that enforces a key WITHOUT OVERLAPS.
fn temporal_exclusion(key: &KeyConstraint) -> Result<Exclusion, SqlError> {
    if key.columns.len() < 2 {
        return Err(SqlError::syntax("constraint using WITHOUT OVERLAPS needs at least two columns"));
    }
    if key.nulls_not_distinct || key.sharding.is_some() {
        return Err(SqlError::unsupported("NULLS NOT DISTINCT or hash sharding for a key WITHOUT OVERLAPS"));
    }

    let operators = std::iter::repeat_n("=", key.columns.len() - 1).chain(["&&"]).map(str::to_owned).collect();
    Ok(Exclusion { method: IndexMethod::Gist.name().to_owned(), operators, is_temporal_key: true })
}

/// Checks the schemas that the operator classes of an index are qualified with.
pub(crate) fn check_class_schemas(columns: &[ast::IndexColumn], context: &Context) -> Result<(), SqlError> {
    for class in columns.iter().filter_map(|column| column.operator_class.as_ref()) {
        let parts = sql_bind::name_parts(class)?;
        let [.., schema, name] = &parts[..] else { continue };
        let named = context.catalog.schema(context.session.database_id, schema).map(|found| found.id);
        if named.is_none() && schema != "pg_catalog" {
            return Err(SqlError::new(code::INVALID_SCHEMA_NAME, format!("schema \"{schema}\" does not exist")));
        }
        context.catalog.require_qualifier_usage(&context.session, &parts)?;

        let schema_of = |class| context.extension_of_class(class).map(|extension| extension.schema_id);
        if !OperatorClass::all().any(|class| class.name == *name && schema_of(class) == named) {
            return Err(SqlError::new(code::UNDEFINED_OBJECT, format!("operator class \"{class}\" does not exist")));
        }
    }
    Ok(())
}

/// A qualified operator must be built in, or belong to an extension in that schema.
fn check_operator_schemas(exclusion: &ExclusionConstraint, context: &Context) -> Result<(), SqlError> {
    for (schema, symbol) in exclusion.operator_schemas.iter().zip(&exclusion.operators) {
        let Some(written) = schema else { continue };
        let schema = sql_types::identifiers::qualified_name(written)?.concat();

        let installed =
            context.extensions().filter(|own| context.schema_name_of(own.schema_id) == Some(schema.as_str()));
        let mut functions = installed.filter_map(|own| Extension::named(&own.name)).flat_map(Extension::functions);
        if schema != "pg_catalog" && !functions.any(|function| function.operators.contains(&symbol.as_str())) {
            return Err(SqlError::new(
                code::UNDEFINED_FUNCTION,
                format!("operator does not exist: {written}.{symbol}"),
            ));
        }
    }
    Ok(())
}

/// The access method in USING. Refuses options that the method lacks in PostgreSQL.
fn method(create: &CreateIndex) -> Result<IndexMethod, SqlError> {
    let method = method_named(create.using.as_ref())?;
    let mut orders = create.columns.iter().map(|element| &element.column.options);
    let lacking = match method {
        IndexMethod::Btree => return Ok(method),
        _ if create.unique => "unique indexes",
        _ if !create.include.is_empty() && !matches!(method, IndexMethod::Gist | IndexMethod::Spgist) => {
            "included columns"
        }
        _ if orders.any(|order| order.asc.is_some() || order.nulls_first.is_some()) => "ASC/DESC or NULLS options",
        IndexMethod::Hash | IndexMethod::Spgist if create.columns.len() > 1 => "multicolumn indexes",
        _ if !method.kind().has_value_keys() && create.sharding.is_some() => "hash sharding",
        _ => return Ok(method),
    };

    let message = format!("access method \"{}\" does not support {lacking}", method.name());
    Err(SqlError::new(code::FEATURE_NOT_SUPPORTED, message))
}

fn method_named(name: Option<&ast::Ident>) -> Result<IndexMethod, SqlError> {
    match name.map(|name| name.value.to_lowercase()).as_deref() {
        None => Ok(IndexMethod::Btree),
        Some("rtree") => Ok(IndexMethod::Gist),
        Some(name) => IndexMethod::named(name)
            .ok_or_else(|| SqlError::new(code::UNDEFINED_OBJECT, format!("access method \"{name}\" does not exist"))),
    }
}

fn class_options(columns: &[ast::IndexColumn], options: &[Vec<ast::SqlOption>]) -> Result<Vec<Parameters>, SqlError> {
    if options.iter().all(Vec::is_empty) {
        return Ok(Vec::new());
    }
    let classes = elements(columns).into_iter().map(|element| element.operator_class.unwrap_or_default());
    classes.zip(options).map(|(class, options)| validated(options, Target::Class(&class))).collect()
}

/// See [`IndexDescriptor::SHARDING_PARAMETER`].
fn take_dumped_sharding(options: &mut Parameters) -> Option<HashSharding> {
    let (name, prefix) = IndexDescriptor::SHARDING_PARAMETER;
    let at = options.iter().position(|(own, value)| own == name && value.starts_with(prefix))?;
    Some(HashSharding { bucket_count: Some(options.remove(at).1.split_off(prefix.len())) })
}

fn bucket_count(sharding: Option<&HashSharding>) -> Result<Option<u32>, SqlError> {
    let Some(sharding) = sharding else { return Ok(None) };
    let Some(count) = &sharding.bucket_count else { return Ok(Some(DEFAULT_BUCKET_COUNT)) };

    count.parse().ok().filter(|count| BUCKET_COUNTS.contains(count)).map(Some).ok_or_else(|| {
        let (least, most) = BUCKET_COUNTS.into_inner();
        SqlError::new(code::INVALID_PARAMETER_VALUE, format!("value {count} out of bounds for option \"bucket_count\""))
            .detail(format!("Valid values are between \"{least}\" and \"{most}\"."))
    })
}

fn elements(columns: &[ast::IndexColumn]) -> Vec<Element> {
    let element = |ast::IndexColumn { column, operator_class }: &ast::IndexColumn| {
        let descending = column.options.asc == Some(false);
        let operator_class = operator_class.as_ref().and_then(|name| name.0.last()?.as_ident()).map(normalize);
        // NULLs are larger than everything else.
        Element {
            expr: IndexExpression::written(&column.expr),
            collation: None,
            descending,
            nulls_first: column.options.nulls_first.unwrap_or(descending),
            operator_class,
        }
    };
    columns.iter().map(element).collect()
}

/// Converts a constraint's DEFERRABLE and INITIALLY clauses.
pub(crate) fn deferrability(asked: ast::ConstraintCharacteristics) -> Deferrability {
    match (asked.deferrable, asked.initially) {
        (_, Some(ast::DeferrableInitial::Deferred)) => Deferrability::InitiallyDeferred,
        (Some(true), _) => Deferrability::InitiallyImmediate,
        _ => Deferrability::NotDeferrable,
    }
}

/// The same for a constraint with an index or a trigger, which is always enforced.
pub(crate) fn enforced_deferrability(asked: Option<ast::ConstraintCharacteristics>) -> Result<Deferrability, SqlError> {
    let asked = asked.unwrap_or_default();
    if asked.enforced == Some(false) {
        let message = "only CHECK and FOREIGN KEY constraints can be marked NOT ENFORCED";
        return Err(SqlError::new(code::FEATURE_NOT_SUPPORTED, message));
    }
    Ok(deferrability(asked))
}
