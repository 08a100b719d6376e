//! FROM: tables, subqueries, functions, and the joins between them.

use std::sync::Arc;

use sql_catalog::pg_catalog::SystemTable;
use sql_catalog::{Command, Privileges, RelationRef, Table, pg_catalog};
use sql_error::stack::level;
use sql_error::{SqlError, code};
use sql_parser::ROWS_FROM;
use sql_parser::syntax::call_and_definitions;
use sql_types::{Datum, PgType};
use sqlparser::ast::{self, JoinConstraint, JoinOperator, TableFactor};

use super::call::{function_name, positional};
use super::column_name::name_of;
use super::expression::fields_of;
use super::json_record::{missing_definitions, needs_definitions};
use super::lock::{LockMode, Lockable};
use super::names::undefined_table;
use super::scope::{Item, only_column, visible};
use super::{Binder, Clause, Output, Result, fail, name_parts, normalize};
use crate::tree::{ColumnId, Comparison, Effect, Expr, JoinKind, Node, Op, Rel, Scan};

impl Binder<'_> {
    /// Binds a FROM list, and makes what it names known in the scope at hand.
    pub fn sources(&mut self, from: &[ast::TableWithJoins]) -> Result<Rel> {
        self.in_clause(Clause::Row("FROM"), |binder| {
            from.iter()
                .try_fold(Rel::default(), |rel, next| Ok(rel.join(JoinKind::Inner, binder.joined(next)?, Vec::new())))
        })
    }

    /// The same for one of them.
    pub fn source(&mut self, factor: &TableFactor) -> Result<Rel> {
        self.in_clause(Clause::Row("FROM"), |binder| binder.factor(factor))
    }

    /// A FROM list beside the table that a statement changes, which they cannot refer to.
    pub fn sources_beside_target(&mut self, from: &[ast::TableWithJoins]) -> Result<Rel> {
        let rel = self.without_items(1, |binder| binder.sources(from))?;
        self.scope().items.split_off(1).into_iter().try_for_each(|item| self.add_item(item, None)).map(|()| rel)
    }

    /// Makes a table known under its own name. Its columns get the next IDs, in their order.
    pub fn add_table(&mut self, table: &Arc<Table>) -> Result<Rel> {
        let (rel, item) = self.scan(table)?;
        self.add_item(self.name_item(item, table, None), None).map(|()| rel)
    }

    pub(super) fn scan(&mut self, table: &Arc<Table>) -> Result<(Rel, Item)> {
        let (first, columns) = (self.columns.len(), self.row_of(table));
        let mut item = self.item_of(table, &columns);
        self.tables.insert(table.id);
        self.scanned.insert(table.id);
        item.key = table.primary_positions.iter().map(|position| first + position).collect();
        item.lockable = Lockable::Table(table.clone());
        let virtual_columns = self.virtual_columns(table, &item)?;
        let generated_region = self.generated_region(table, &item, first)?.map(Arc::new);
        let statistics = self.context.catalog.statistics.of(table).filter(|statistics| statistics.rows > 0);
        let scan =
            Scan { table: table.clone(), first, statistics, virtual_columns, generated_region, membership: None };
        Ok((Rel::leaf(Node::Scan(Box::new(scan))), item))
    }

    /// A row of a table under these columns, which may end with a [locator](sql_catalog::Hierarchy).
    pub(super) fn item_of(&self, table: &Table, columns: &[ColumnId]) -> Item {
        let output = |at: &usize| Output { name: table.columns[*at].name.clone(), expr: self.column(columns[*at]) };
        Item {
            columns: table.visible_positions.iter().map(output).collect(),
            hidden: table.hidden_regions().map(|(at, _)| output(&at)).collect(),
            relation: Some(table.id),
            locator: columns.iter().skip(table.columns.len()).copied().collect(),
            ..Item::default()
        }
    }

    /// Reads a table or a view.
    pub(super) fn read(&mut self, table: &Arc<Table>, is_only: bool, lock: Option<LockMode>) -> Result<(Rel, Item)> {
        let earlier_reads = self.past_reads.len();
        let (rel, mut item) = match &table.view {
            Some(view) if table.is_plain_view() => self.expand_view(table, view, lock)?,
            _ => {
                let ((mut rel, mut item), commands) = (self.scan(table)?, [Command::Select, Command::Update]);
                let mut columns = Vec::from_iter(rel.defined());
                if !is_only && let Some(hierarchy) = self.hierarchy_of(table) {
                    item.locator = self.locator_of(&hierarchy);
                    columns.extend(&item.locator);
                    rel = self.scan_hierarchy(&hierarchy, rel, &columns)?;
                    item.lockable = Lockable::Hierarchy(hierarchy);
                }
                (self.behind_policies(rel, table, &columns, &commands[..=usize::from(lock.is_some())])?, item)
            }
        };
        self.restrict(table, &item, lock.is_some())?;
        self.record_past_read(table, is_only, &item, earlier_reads);
        self.hide_later_columns(table, &mut item);
        item.relation = Some(table.id);
        Ok((rel, item))
    }

    fn joined(&mut self, from: &ast::TableWithJoins) -> Result<Rel> {
        let start = self.scope().items.len();
        let first = level(|| self.factor(&from.relation))?;
        from.joins.iter().try_fold(first, |left, join| self.join(left, start, join))
    }

    /// Joins something to the items from `start` on.
    fn join(&mut self, mut left: Rel, start: usize, join: &ast::Join) -> Result<Rel> {
        sql_context::interrupt::check()?;
        let (keeps, constraint) = join_parts(join)?;
        let middle = self.scope().items.len();
        let mut right = level(|| self.factor(&join.relation))?;
        let end = self.scope().items.len();
        let on = match constraint {
            JoinConstraint::None => Vec::new(),
            JoinConstraint::On(on) => {
                self.without_items(start, |binder| binder.conditions(Some(on), Clause::Row("JOIN/ON")))?
            }
            JoinConstraint::Using(_) | JoinConstraint::Natural => self.merge(start, middle, constraint, keeps)?,
        };
        if keeps[0] {
            right = self.mark_present(right, middle..end);
        }
        if keeps[1] {
            let defined = left.defined();
            if right.outer().iter().any(|id| defined.contains(id)) {
                return fail(
                    code::INVALID_COLUMN_REFERENCE,
                    "the combining JOIN type must be INNER or LEFT for a LATERAL reference",
                );
            }
            left = self.mark_present(left, start..middle);
        }
        Ok(match keeps {
            [false, false] => left.join(JoinKind::Inner, right, on),
            [true, false] => left.join(JoinKind::Left, right, on),
            [false, true] => right.join(JoinKind::Left, left, on),
            [true, true] => left.join(JoinKind::Full, right, on),
        })
    }

    /// Adds a column by which a row of NULLs is told from one that an outer join has made up.
    fn mark_present(&mut self, rel: Rel, items: std::ops::Range<usize>) -> Rel {
        let id = self.new_column(PgType::Bool);
        self.scope().items[items].iter_mut().for_each(|item| item.is_present = item.is_present.or(Some(id)));
        rel.map(vec![(id, Expr::boolean(true))])
    }

    /// USING or NATURAL: each pair of columns becomes one. Returns the join conditions.
    fn merge(
        &mut self,
        start: usize,
        middle: usize,
        constraint: &JoinConstraint,
        keeps: [bool; 2],
    ) -> Result<Vec<Expr>> {
        let items = &mut self.scope().items;
        let [left, right] =
            [&items[start..middle], &items[middle..]].map(|side| visible(side).cloned().collect::<Vec<_>>());
        items[start..].iter_mut().for_each(|item| item.is_merged = true);

        let names: Vec<String> = match constraint {
            JoinConstraint::Using(names) => {
                names.iter().map(|name| Ok(name_parts(name)?.join("."))).collect::<Result<_>>()?
            }
            _ => left
                .iter()
                .map(|column| column.name.clone())
                .filter(|name| right.iter().any(|other| other.name == *name))
                .collect(),
        };
        let mut item = Item::default();
        let pairs = if self.pinned.is_some() {
            let (range, pairs) = self.pinned_using(&names[0])?;
            item.range = Some(range);
            item.column_ids = (1..).take(pairs.len()).collect();
            pairs
        } else {
            using_pairs(names, &left, &right)?
        };

        let mut on = Vec::new();
        let mut inputs = Vec::new();
        for (name, pair) in pairs {
            pair.iter().try_for_each(|column| self.use_columns(column))?;
            let (mut both, ty) = self.unify(pair.to_vec(), "JOIN/USING")?;
            on.push(self.compare(Comparison::Equal, pair[0].clone(), pair[1].clone())?);

            let expr = if keeps == [true, true] {
                Expr::new(Op::Coalesce, both, ty)
            } else {
                both.remove(usize::from(keeps[1]))
            };
            item.columns.push(Output { name, expr });
            inputs.extend(pair);
        }

        self.record_merged(constraint, &mut item, &inputs);
        item.columns.extend(left.into_iter().chain(right).filter(|column| !inputs.contains(&column.expr)));
        self.add_item(item, None).map(|()| on)
    }

    fn factor(&mut self, factor: &TableFactor) -> Result<Rel> {
        let start = self.scope().items.len();
        let ((rel, mut item), alias) = match factor {
            TableFactor::Table { name, alias, sample, .. } => {
                let location = name.0[0].as_ident().map(|first| first.span.start);
                let found = self.relation(&name_parts(name)?, sql_parser::syntax::is_only(factor), alias.as_ref());
                let (rel, item) =
                    found.map_err(|error| location.into_iter().fold(error, |error, at| self.placed(error, at)))?;
                ((sample.iter().try_fold(rel, |rel, sample| self.sampled(rel, &item, sample))?, item), alias)
            }
            TableFactor::Function { name, alias, args, with_ordinality, .. } => {
                if let Ok(function) = function_name(name)
                    && needs_definitions(&function, alias.as_ref())
                {
                    let (rel, mut item) = self.defined_records(name, args, *with_ordinality, alias.as_ref())?;
                    self.record_item(Some(factor), &mut item);
                    self.pin_item(&mut item, alias.as_ref());
                    return self.add_item(item, None).map(|()| rel);
                }
                let called_routines = self.calls_routines;
                let mut calls = Vec::new();
                if is_rows_from(name) {
                    for call in args {
                        calls.extend(self.listed_calls(positional(call)?)?);
                    }
                } else {
                    calls = self.table_calls(name, args)?;
                }
                let definitions =
                    alias.as_ref().filter(|alias| alias.columns.iter().any(|own| own.data_type.is_some()));
                if let Some(alias) = definitions {
                    self.define_result(&mut calls, self.alias_fields(&alias.columns, *with_ordinality)?)?;
                }
                let only =
                    if let ([(_, call)], false) = (&calls[..], *with_ordinality) { Some(call.clone()) } else { None };
                let (mut rel, item) = self.functions(calls, *with_ordinality, alias.as_ref())?;
                let columns = Vec::from_iter(item.columns.iter().filter_map(|column| column.expr.as_column()));
                if let Some(body) = only.and_then(|call| self.inlined_query(&call, &columns)) {
                    (rel, self.calls_routines) = (body, called_routines);
                }
                match definitions {
                    Some(alias) => ((rel, Item { name: Some(normalize(&alias.name)), ..item }), &None),
                    None => ((rel, item), alias),
                }
            }
            TableFactor::Derived { lateral, subquery, alias, .. } => {
                let (lock, hidden) = (self.lock_mode(None, alias.as_ref()), if *lateral { 0 } else { start });
                let (query, lockable) = self.without_items(hidden, |binder| binder.query_in_from(subquery, lock))?;
                let (names, (rel, ids)) = (query.names(), self.materialize(query));
                ((rel, Item { columns: self.named_columns(names, &ids), lockable, ..Item::default() }), alias)
            }
            TableFactor::NestedJoin { table_with_joins, alias: None } => return self.joined(table_with_joins),
            TableFactor::NestedJoin { table_with_joins, alias } => {
                let rel = self.joined(table_with_joins)?;
                let hidden = self.scope().items.split_off(start);
                let columns = visible(&hidden).cloned().collect();
                ((rel, Item { columns, lockable: Lockable::Join(hidden), ..Item::default() }), alias)
            }
            other => return Err(SqlError::unsupported(format!("{other} in FROM"))),
        };

        if !alias.as_ref().is_some_and(|alias| self.keeps_field_names(alias)) {
            item.field_names.clear();
        } else if item.relation.is_some() {
            item.field_names = item.columns.iter().map(|column| column.name.clone()).collect();
        }
        self.record_item(Some(factor), &mut item);
        self.pin_item(&mut item, alias.as_ref());
        self.add_item(item, alias.as_ref()).map(|()| rel)
    }

    /// How the SELECT at hand locks what has this name in its FROM, or this alias.
    pub(super) fn lock_mode(&mut self, name: Option<&str>, alias: Option<&ast::TableAlias>) -> Option<LockMode> {
        let alias = alias.map(|alias| normalize(&alias.name));
        let scope = self.scope();
        scope.locks.mode_of_next(alias.as_deref().or(name), &scope.items)
    }

    /// A call in FROM, with the name of its function.
    fn table_calls(&mut self, written: &ast::ObjectName, args: &[ast::FunctionArg]) -> Result<Vec<(String, Expr)>> {
        let lists = argument_lists(written, args)?;
        let label = name_parts(written)?.pop().unwrap_or_default();
        lists.into_iter().map(|args| Ok((label.clone(), self.named_call(written, args)?))).collect()
    }

    /// The same within ROWS FROM, where it may also be a function with a syntax of its own.
    fn listed_calls(&mut self, call: &ast::Expr) -> Result<Vec<(String, Expr)>> {
        let (call, columns) = call_and_definitions(call);
        let mut calls = match plain_arguments(call) {
            Some((name, args)) => self.table_calls(name, args),
            None => Ok(vec![(name_of(call), self.bind_resolved(call)?)]),
        }?;
        if !columns.is_empty() {
            self.define_result(
                &mut calls,
                self.defined_fields(columns.iter().map(|own| (&own.name, &own.data_type)))?,
            )?;
        }
        Ok(calls)
    }

    /// TABLESAMPLE. A table has no pages to choose among: by either method each row is chosen by itself.
    fn sampled(&mut self, rel: Rel, item: &Item, sample: &ast::TableSampleKind) -> Result<Rel> {
        let (ast::TableSampleKind::AfterTableAlias(sample) | ast::TableSampleKind::BeforeTableAlias(sample)) = sample;
        let (Lockable::Table(_) | Lockable::Hierarchy(_), Some(quantity)) = (&item.lockable, &sample.quantity) else {
            let message = "TABLESAMPLE clause can only be applied to tables and materialized views";
            return fail(code::FEATURE_NOT_SUPPORTED, message);
        };

        // PostgreSQL takes the percentage as a `real`.
        let percentage = self.bind(&quantity.value)?;
        self.require_cast(percentage.ty.base, &PgType::Float4.into())?;
        let share = match self.construct_argument(percentage, PgType::Float8, "TABLESAMPLE")?.as_const() {
            Some(Datum::Float8(percent @ 0.0..=100.0)) => {
                Expr::constant(Datum::Float8(percent / 100.0), PgType::Float8)
            }
            Some(_) => return fail(code::INVALID_TABLESAMPLE_ARGUMENT, "sample percentage must be between 0 and 100"),
            None => return Err(SqlError::unsupported("TABLESAMPLE with a percentage that is no constant")),
        };
        let drawn = match &sample.offset {
            Some(seed) => {
                let seed = self.bind_as(seed, PgType::Float8, "REPEATABLE")?;
                let key = item.locator.get(1..).unwrap_or(&item.key).iter().map(|id| self.column(*id));
                self.call(sql_functions::SAMPLE_OF, [seed].into_iter().chain(key).collect())?
            }
            None => self.call("random", Vec::new())?,
        };
        Ok(rel.filter(vec![self.compare(Comparison::Less, drawn, share)?]))
    }

    /// What a name stands for: a WITH query, a system table, a table or a view.
    fn relation(&mut self, parts: &[String], is_only: bool, alias: Option<&ast::TableAlias>) -> Result<(Rel, Item)> {
        if let Some(found) = self.pinned_relation(alias)? {
            return Ok(found);
        }

        let name = parts.last().cloned();
        if let [only] = parts
            && let Some((rel, columns)) = self.read_named(only)?
        {
            return Ok((rel, Item { name, columns, ..Item::default() }));
        }
        let (catalog, session) = (self.context.catalog, self.context.session);
        let parts: Vec<&str> = parts.iter().map(String::as_str).collect();
        let path = &self.path_for(parts[0]);
        let version = self.catalog_version();
        let system_table = |schema: &str, name: &str| pg_catalog::table_in(version, schema, name);
        let system = match parts[..] {
            [only] if !path.iter().any(|schema| schema == "pg_catalog") => {
                system_table("pg_catalog", only).filter(|table| !table.is_searched_last())
            }
            [schema, last] => system_table(schema, last),
            [database, schema, last] if self.is_current_database(database) => system_table(schema, last),
            [.., schema, last] if self.is_stored_text => system_table(schema, last),
            _ => None,
        };
        if let Some(table) = system.filter(|table| table.extension().is_none()) {
            if self.rights.checks_names {
                catalog.require_qualifier_usage(session, &parts)?;
            }
            return self.system_scan(table);
        }
        if let [.., schema, _] = parts[..]
            && let Some(schema) = catalog.schema(session.database_id, schema)
        {
            self.require_schema_usage(schema.id)?;
            if let Some(view) = self.extension_view(&parts)
                && catalog.yields_to_system_table(session, self.routine_id(), schema.id, view.name)
            {
                return self.system_scan(view);
            }
        }
        match catalog.resolve_in_query(session.database_id, path, &parts)? {
            Some(RelationRef::Table(id)) => {
                let table = catalog.table(id).ok_or_else(|| SqlError::internal("a name leads to no table"))?;
                let lock = self.lock_mode(name.as_deref(), alias);
                let (rel, item) = self.read(table, is_only, lock)?;
                Ok((rel, Item { name, schema: self.schema_name(table.schema_id), ..item }))
            }
            Some(RelationRef::Index { .. }) => {
                Err(SqlError::new(code::WRONG_OBJECT_TYPE, format!("cannot open relation \"{}\"", parts.join(".")))
                    .detail("This operation is not supported for indexes."))
            }
            Some(RelationRef::Composite(_)) => {
                fail(code::WRONG_OBJECT_TYPE, format!("\"{}\" is a composite type", parts.join(".")))
            }
            Some(RelationRef::Sequence(_)) if self.is_defining_view() => {
                Err(SqlError::unsupported("a view of a sequence"))
            }
            Some(RelationRef::Sequence(id)) => self.sequence_row(id, name),
            None => match path
                .iter()
                .map(String::as_str)
                .chain(["pg_catalog"])
                .find_map(|schema| system_table(schema, parts[0]))
            {
                Some(table) if parts.len() == 1 && table.extension().is_none() => self.system_scan(table),
                _ if let Some(view) = self.extension_view(&parts) => self.system_scan(view),
                _ => Err(undefined_table(&parts.join("."))),
            },
        }
    }

    /// The version whose system tables names refer to. Stored text was written for version 15.
    fn catalog_version(&self) -> sql_context::PostgresVersion {
        if self.is_stored_text { Default::default() } else { self.context.session.settings.postgres_version() }
    }

    /// The view of this name, if an extension of the database provides it.
    fn extension_view(&self, parts: &[&str]) -> Option<&'static SystemTable> {
        let (name, qualifiers) = parts.split_last()?;
        let view = pg_catalog::table_in(self.catalog_version(), "pg_catalog", name)?;
        let home = self.schema_name(self.context.to_owned().extension_schema(view)?)?;
        qualifiers.last().is_none_or(|schema| [view.schema, home.as_str()].contains(schema)).then_some(view)
    }

    /// The schemas to search for a relation of this name.
    fn path_for(&self, name: &str) -> Vec<String> {
        let session = self.context.session;
        let is_searched = |schema: &&String| {
            let schema = self.context.catalog.schema(session.database_id, schema);
            schema.is_none_or(|schema| {
                self.may_use_schema(schema.id)
                    && !self.has_later_relation(schema.id, name)
                    && !self.context.catalog.yields_to_system_table(session, self.routine_id(), schema.id, name)
            })
        };
        session.search_path.iter().filter(is_searched).cloned().collect()
    }

    /// The one row of a sequence. Nothing is logged ahead here, so `log_cnt` is 0.
    fn sequence_row(&mut self, id: u32, name: Option<String>) -> Result<(Rel, Item)> {
        // The executor checks each read of its values.
        if let Some(sequence) = self.context.catalog.sequence(id) {
            self.strict_roles().require(sequence.securable(), Privileges::SELECT)?;
        }

        let read = |effect, ty: PgType| {
            Expr::new(Op::Effect(effect), vec![Expr::constant(Datum::Oid(id), PgType::Regclass)], ty)
        };
        let values = [
            read(Effect::SequenceValue, PgType::Int8),
            Expr::constant(Datum::Int8(0), PgType::Int8),
            read(Effect::SequenceIsCalled, PgType::Bool),
        ];
        let ids: Vec<ColumnId> = values.iter().map(|value| self.new_column(value.ty.clone())).collect();
        let columns = self.named_columns(["last_value", "log_cnt", "is_called"].map(str::to_owned).into(), &ids);
        let schema = self.context.catalog.sequence(id).and_then(|sequence| self.schema_name(sequence.schema_id));
        let rel = Rel::default().map(ids.into_iter().zip(values).collect());
        Ok((rel, Item { name, schema, columns, ..Item::default() }))
    }

    pub(super) fn system_scan(&mut self, table: &'static SystemTable) -> Result<(Rel, Item)> {
        let first = self.columns.len();
        let (names, ids): (_, Vec<_>) =
            table.columns.iter().map(|column| (column.name.to_owned(), self.new_column(column.ty))).unzip();
        let key = table.columns.first().filter(|column| column.name == "oid").map(|_| first).into_iter().collect();
        let mut item = Item {
            name: Some(table.name.to_owned()),
            schema: Some(table.schema.to_owned()),
            columns: self.named_columns(names, &ids),
            key,
            relation: Some(table.oid),
            ..Item::default()
        };

        let mut rel = Rel::leaf(Node::System(table, first));
        if let ("pg_sequences", Some(last_value)) = (table.name, item.columns.last_mut()) {
            // The catalog puts the sequence's OID there.
            let read = Expr::new(Op::Effect(Effect::SequenceLastValue), vec![last_value.expr.clone()], PgType::Int8);
            let id = self.new_column(PgType::Int8);
            last_value.expr = self.column(id);
            rel = rel.map(vec![(id, read)]);
        }
        self.restrict_system_table(table, &item)?;
        Ok((rel, item))
    }

    /// The rows of functions. A row that one returns is taken apart into columns.
    pub(super) fn functions(
        &mut self,
        calls: Vec<(String, Expr)>,
        is_numbered: bool,
        alias: Option<&ast::TableAlias>,
    ) -> Result<(Rel, Item)> {
        let (names, calls): (Vec<String>, Vec<(ColumnId, Expr)>) =
            calls.into_iter().map(|(name, call)| (name, (self.new_column(call.ty.clone()), call))).unzip();
        let (mut columns, mut fields) = (Vec::new(), Vec::new());
        for (name, (id, call)) in names.iter().zip(&calls) {
            if matches!(call.op, Op::Routine(_) | Op::Call(_)) && call.ty == PgType::Record.into() {
                return Err(missing_definitions());
            }
            if call.ty.base.is_row() {
                for Output { name, expr } in fields_of(self, &self.column(*id))? {
                    let id = self.new_column(expr.ty.clone());
                    fields.push((id, expr));
                    columns.push(Output { name, expr: self.column(id) });
                }
                continue;
            }
            let declared = match &call.op {
                Op::Call(function) => function.column_name(),
                Op::Routine(call) => call.column_name(),
                _ => None,
            };
            let name = match (declared, alias) {
                (None, Some(alias)) if calls.len() == 1 => normalize(&alias.name),
                _ => declared.unwrap_or(name).to_owned(),
            };
            columns.push(Output { name, expr: self.column(*id) });
        }
        let number = is_numbered.then(|| self.new_column(PgType::Int8));
        columns.extend(number.map(|id| Output { name: "ordinality".to_owned(), expr: self.column(id) }));
        let is_scalar = columns.len() == 1 && fields.is_empty();
        let name = names.first().cloned();
        let has_named_type =
            !is_numbered && !is_scalar && matches!(&calls[..], [(_, call)] if call.ty.base != PgType::Record);
        let field_names = columns.iter().filter(|_| has_named_type).map(|column| column.name.clone()).collect();
        let result_type =
            has_named_type.then(|| self.function_row_type(Output::row(columns.clone()).ty, calls[0].1.ty.base));
        let item = Item { name, columns, is_scalar, field_names, result_type, ..Item::default() };
        Ok((Rel::leaf(Node::Functions(calls, number)).map(fields), item))
    }
}

/// Whether a join preserves the unmatched rows of its left and of its right input, and its condition.
pub(super) fn join_parts(join: &ast::Join) -> Result<([bool; 2], &JoinConstraint)> {
    use JoinOperator::{CrossJoin, FullOuter, Inner, Join, Left, LeftOuter, Right, RightOuter};

    match &join.join_operator {
        Join(on) | Inner(on) | CrossJoin(on) => Ok(([false, false], on)),
        Left(on) | LeftOuter(on) => Ok(([true, false], on)),
        Right(on) | RightOuter(on) => Ok(([false, true], on)),
        FullOuter(on) => Ok(([true, true], on)),
        _ => Err(SqlError::unsupported(join)),
    }
}

/// The left and right column for each name of a USING list.
fn using_pairs(names: Vec<String>, left: &[Output], right: &[Output]) -> Result<Vec<(String, [Expr; 2])>> {
    let mut pairs = Vec::new();
    for name in names {
        if pairs.iter().any(|(known, _)| *known == name) {
            return fail(
                code::DUPLICATE_COLUMN,
                format!("column name \"{name}\" appears more than once in USING clause"),
            );
        }

        let find = |columns: &[Output], side: &str| match only_column(columns.iter(), &name)? {
            Some(column) => Ok(column.expr.clone()),
            None => fail(
                code::UNDEFINED_COLUMN,
                format!("column \"{name}\" specified in USING clause does not exist in {side} table"),
            ),
        };
        let pair = [find(left, "left")?, find(right, "right")?];
        pairs.push((name, pair));
    }
    Ok(pairs)
}

pub(super) fn is_rows_from(name: &ast::ObjectName) -> bool {
    matches!(name.0[0].as_ident(), Some(word) if word.quote_style.is_none() && word.value == ROWS_FROM)
}

/// The arguments of each call that a function in FROM stands for: `unnest` of several arrays is one call for each.
pub(super) fn argument_lists<'s>(
    name: &ast::ObjectName,
    args: &'s [ast::FunctionArg],
) -> Result<Vec<&'s [ast::FunctionArg]>> {
    Ok(if function_name(name)? == "unnest" && !args.is_empty() { args.chunks(1).collect() } else { vec![args] })
}

/// The name and arguments of a call that has no further clauses.
pub(super) fn plain_arguments(call: &ast::Expr) -> Option<(&ast::ObjectName, &[ast::FunctionArg])> {
    let ast::Expr::Function(function @ ast::Function { filter: None, over: None, .. }) = call else { return None };
    let ast::FunctionArguments::List(list) = &function.args else { return None };

    let is_plain = function.within_group.is_empty() && list.clauses.is_empty() && list.duplicate_treatment.is_none();
    is_plain.then_some((&function.name, &list.args[..]))
}
