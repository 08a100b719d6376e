//! The names in a quoted routine body, from its syntax tree.
//!
//! The text of an EXECUTE is followed as far as it is written out: a literal, a concatenation or a call of `format`.

use std::collections::BTreeSet;

use sql_bind::{name_parts, normalize};
use sql_catalog::Language;
use sql_parser::dml::{Body, WithItem};
use sql_parser::plpgsql::{Action, Block, CursorAction, CursorQuery, Declaration, Iteration, Source};
use sql_parser::{Statement, StatementKind, Step, TypeSyntax};
use sql_types::identifiers::qualified_name;
use sqlparser::ast::{
    self, AccessExpr, ArrayElemTypeDef, BinaryOperator, DataType, Expr, FunctionArg, FunctionArgExpr,
    FunctionArguments, ObjectName, TableFactor,
};

/// Stands for a computed part of dynamic SQL. It parses as a name and as a value.
const COMPUTED: &str = "__computed";

/// The namespace in which a name is looked up.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Kind {
    Routine,
    /// `row.name`, which calls a function if the row has no such field.
    Field,
    Operator,
    Type,
    Relation,
    Collation,
    /// A configuration or a dictionary.
    TextSearch,
}

#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Mention {
    pub kind: Kind,
    pub schema: Option<String>,
    pub name: String,
}

#[derive(Default)]
pub(super) struct Mentions {
    pub names: BTreeSet<Mention>,
    /// Whether a text search configuration or dictionary is chosen at run time.
    pub computes_configuration: bool,
    /// Whether it has an EXECUTE.
    pub is_dynamic: bool,
}

impl Mention {
    fn new(kind: Kind, mut parts: Vec<String>) -> Option<Mention> {
        let name = parts.pop()?;
        Some(Mention { kind, schema: parts.pop(), name })
    }

    /// A name in a string, as `regclass` and its relatives read it.
    pub fn in_string(kind: Kind, text: &str) -> Option<Mention> {
        Mention::new(kind, qualified_name(text).ok()?)
    }
}

impl Mentions {
    /// A body that does not parse cannot run, and so mentions nothing.
    pub fn of(language: Language, body: &str) -> Mentions {
        let mut mentions = Mentions::default();
        match language {
            Language::Sql => mentions.sql(body),
            Language::Plpgsql => {
                if let Ok((program, statements)) = sql_parser::parse_plpgsql(body) {
                    statements.iter().for_each(|statement| mentions.statement(statement));
                    mentions.program(&program.block, &statements);
                }
            }
            Language::Internal => {}
        }
        mentions
    }

    fn sql(&mut self, text: &str) {
        sql_parser::parse(text).unwrap_or_default().iter().for_each(|statement| self.statement(statement));
    }

    /// Adds the declarations and the dynamic SQL of a PL/pgSQL body.
    fn program(&mut self, outermost: &Block, statements: &[Statement]) {
        let mut is_dynamic = false;
        let mut pending = self.block(outermost);
        while let Some(step) = pending.pop() {
            match &step.action {
                Action::Block(block) => pending.extend(self.block(block)),
                Action::Loop { steps, .. } => pending.extend(steps),
                Action::Choose { branches, otherwise, .. } => {
                    pending.extend(branches.iter().map(|(_, steps)| steps).chain(otherwise).flatten());
                }
                _ => {}
            }

            if let Action::Run { source, .. }
            | Action::ReturnQuery(source)
            | Action::Loop { iteration: Iteration::Rows(_, source), .. }
            | Action::Cursor(_, CursorAction::Open(CursorQuery { source, .. })) = &step.action
            {
                is_dynamic |= matches!(source, Source::Execute(..));
            }
        }

        self.is_dynamic = is_dynamic;

        // The text may pass through a variable, so any expression can be it.
        for text in statements.iter().filter(|_| is_dynamic).filter_map(sql_bind::only_expression) {
            let text = dynamic_text(text);
            // A clause that is appended to a variable, as in `query || ' WHERE …'`, needs a start in order to parse.
            let start = if text.starts_with(COMPUTED) { "SELECT " } else { "" };
            self.sql(&format!("{start}{text}"));
        }
    }

    /// Adds a block's declarations, and returns its steps.
    fn block<'a>(&mut self, block: &'a Block) -> Vec<&'a sql_parser::plpgsql::Step> {
        for (_, declaration) in &block.declarations {
            match declaration {
                Declaration::Variable { ty, collation, .. } => {
                    self.declared_type(ty);
                    collation.iter().for_each(|name| self.add(Kind::Collation, name));
                }
                Declaration::Cursor(cursor) => cursor.parameters.iter().for_each(|(_, ty)| self.declared_type(ty)),
                Declaration::Alias(_) => {}
            }
        }
        block.handlers.iter().flat_map(|(_, steps)| steps).chain(&block.steps).collect()
    }

    fn statement(&mut self, statement: &Statement) {
        match &**statement.kind {
            StatementKind::Sql(ast::Statement::Call(call)) => self.add(Kind::Routine, &call.name),
            StatementKind::Dml(dml) => {
                for item in &dml.with.items {
                    if let WithItem::Write { write, .. } = item {
                        self.add(Kind::Relation, &write.table);
                    }
                }
                if let Body::Write(write) = &dml.body {
                    self.add(Kind::Relation, &write.table);
                }
            }
            _ => {}
        }

        sql_parser::walk_statement(statement, &mut |step| match step {
            Step::Expr(expr) => self.expression(expr),
            Step::Relation(name) => self.add(Kind::Relation, name),
            Step::TableFactor(TableFactor::Function { name, args, alias, .. }) => {
                self.call(name, args);
                let columns = alias.iter().flat_map(|alias| &alias.columns);
                columns.filter_map(|column| column.data_type.as_ref()).for_each(|ty| self.data_type(ty));
            }
            // A join may compare columns without an operator.
            Step::TableFactor(_) => self.operators(&["="]),
            Step::Query(_) | Step::Leave => {}
        });
    }

    fn expression(&mut self, expr: &Expr) {
        match expr {
            Expr::Function(call) => self.call(&call.name, arguments(call)),
            Expr::Cast { expr, data_type, .. } => self.cast(data_type, literal(expr)),
            Expr::TypedString(typed) => self.cast(&typed.data_type, typed.value.clone().into_string()),
            Expr::CompoundIdentifier(parts) => parts.iter().skip(1).for_each(|name| self.field(name)),
            Expr::CompoundFieldAccess { access_chain, .. } => {
                for access in access_chain {
                    if let AccessExpr::Dot(Expr::Identifier(name)) = access {
                        self.field(name);
                    }
                }
            }
            Expr::Collate { collation, .. } => self.add(Kind::Collation, collation),
            Expr::BinaryOp { op, .. } | Expr::AnyOp { compare_op: op, .. } | Expr::AllOp { compare_op: op, .. } => {
                self.binary_operator(op);
            }
            Expr::UnaryOp { op, .. } => self.operators(&[op.to_string().as_str()]),
            Expr::Between { .. } => self.operators(&["<", "<=", ">", ">="]),
            Expr::InList { .. } | Expr::InSubquery { .. } => self.operators(&["=", "<>"]),
            Expr::Case { .. } | Expr::IsDistinctFrom(..) | Expr::IsNotDistinctFrom(..) => self.operators(&["="]),
            Expr::Like { .. } => self.operators(&["~~", "!~~"]),
            Expr::ILike { .. } => self.operators(&["~~*", "!~~*"]),
            Expr::SimilarTo { .. } => self.operators(&["~", "!~"]),
            _ => {}
        }
    }

    fn call(&mut self, name: &ObjectName, args: &[FunctionArg]) {
        self.add(Kind::Routine, name);

        let first = args.first().and_then(value_of).and_then(literal);
        match (last_part(name).as_str(), args.len()) {
            ("nullif", _) => self.operators(&["="]),
            ("nextval" | "currval" | "setval", _) => self.string(Kind::Relation, first),
            ("to_tsvector" | "to_tsquery" | "plainto_tsquery" | "phraseto_tsquery" | "websearch_to_tsquery", 2)
            | ("ts_debug" | "ts_lexize" | "unaccent", 2)
            | ("json_to_tsvector" | "jsonb_to_tsvector" | "ts_headline", 3..) => self.string(Kind::TextSearch, first),
            _ => {}
        }
    }

    fn field(&mut self, name: &ast::Ident) {
        self.names.extend(Mention::new(Kind::Field, vec![normalize(name)]));
    }

    fn cast(&mut self, ty: &DataType, text: Option<String>) {
        self.data_type(ty);
        let kind = match ty {
            DataType::Regclass => Kind::Relation,
            DataType::Custom(name, _) => match last_part(name).as_str() {
                "regclass" => Kind::Relation,
                "regtype" => Kind::Type,
                "regproc" | "regprocedure" => Kind::Routine,
                "regconfig" | "regdictionary" => Kind::TextSearch,
                _ => return,
            },
            _ => return,
        };
        self.string(kind, text.and_then(|text| text.split(['(', '[']).next().map(str::to_owned)));
    }

    fn declared_type(&mut self, ty: &TypeSyntax) {
        match ty {
            TypeSyntax::Named(ty) => self.data_type(ty),
            TypeSyntax::RowOf(name) => self.add(Kind::Type, name),
            TypeSyntax::TypeOf(column) => {
                let mut parts = name_parts(column).unwrap_or_default();
                parts.pop();
                self.names.extend(Mention::new(Kind::Type, parts));
            }
        }
    }

    fn data_type(&mut self, ty: &DataType) {
        match ty {
            DataType::Custom(name, _) => self.add(Kind::Type, name),
            DataType::Array(ArrayElemTypeDef::SquareBracket(element, _)) => self.data_type(element),
            DataType::Table(Some(columns)) => columns.iter().for_each(|column| self.data_type(&column.data_type)),
            _ => {}
        }
    }

    fn binary_operator(&mut self, operator: &BinaryOperator) {
        let BinaryOperator::PGCustomBinaryOperator(written) = operator else {
            return self.operators(&[operator.to_string().as_str()]);
        };
        let Some((symbol, qualifier)) = written.split_last() else { return };
        let mut parts = qualified_name(&qualifier.join(".")).unwrap_or_default();
        parts.push(symbol.clone());
        self.names.extend(Mention::new(Kind::Operator, parts));
    }

    fn operators(&mut self, symbols: &[&str]) {
        self.names.extend(symbols.iter().filter_map(|symbol| Mention::new(Kind::Operator, vec![(*symbol).to_owned()])));
    }

    /// Adds the name in a string; `None` if the string is computed.
    fn string(&mut self, kind: Kind, text: Option<String>) {
        match text.filter(|text| !text.contains(COMPUTED)) {
            Some(text) => self.names.extend(Mention::in_string(kind, &text)),
            None => self.computes_configuration |= kind == Kind::TextSearch,
        }
    }

    fn add(&mut self, kind: Kind, name: &ObjectName) {
        self.names.extend(Mention::new(kind, name_parts(name).unwrap_or_default()));
    }
}

/// The text of an EXECUTE, with [`COMPUTED`] for the parts that are known only at run time.
fn dynamic_text(expr: &Expr) -> String {
    let mut text = String::new();
    let mut pending = vec![expr];
    while let Some(expr) = pending.pop() {
        match expr {
            Expr::BinaryOp { left, op: BinaryOperator::StringConcat, right } => pending.extend([&**right, &**left]),
            Expr::Nested(inner) => pending.push(inner),
            Expr::Function(call) if last_part(&call.name) == "format" => {
                pending.extend(arguments(call).first().and_then(value_of));
            }
            Expr::Function(call) if last_part(&call.name) == "concat" => {
                pending.extend(arguments(call).iter().rev().filter_map(value_of));
            }
            _ => text.push_str(literal(expr).as_deref().unwrap_or(COMPUTED)),
        }
    }
    replace_specifiers(&text)
}

/// Replaces the specifiers of `format`, such as `%L` and `%1$I`, with [`COMPUTED`], and `%%` with `%`.
fn replace_specifiers(mut rest: &str) -> String {
    let mut text = String::new();
    while let Some((before, after)) = rest.split_once('%') {
        text.push_str(before);

        let conversion = after.trim_start_matches(|c: char| c.is_ascii_digit() || matches!(c, '$' | '-' | '*'));
        if let Some(tail) = conversion.strip_prefix(['I', 'L', 's']) {
            text.push_str(COMPUTED);
            rest = tail;
        } else {
            text.push('%');
            rest = after.strip_prefix('%').unwrap_or(after);
        }
    }
    text.push_str(rest);
    text
}

/// The string that an expression consists of, apart from casts.
fn literal(mut expr: &Expr) -> Option<String> {
    while let Expr::Cast { expr: inner, .. } | Expr::Nested(inner) = expr {
        expr = inner;
    }
    if let Expr::Value(value) = expr { value.clone().into_string() } else { None }
}

fn arguments(call: &ast::Function) -> &[FunctionArg] {
    if let FunctionArguments::List(list) = &call.args { &list.args } else { &[] }
}

fn value_of(argument: &FunctionArg) -> Option<&Expr> {
    if let FunctionArg::Unnamed(FunctionArgExpr::Expr(value)) = argument { Some(value) } else { None }
}

fn last_part(name: &ObjectName) -> String {
    name_parts(name).unwrap_or_default().pop().unwrap_or_default()
}
