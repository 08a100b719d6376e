//! The SQL/XML constructs. Each becomes a call of the built-in function of its name, with its keywords and names as strings.
//!
//! | Syntax | Arguments |
//! |---|---|
//! | `XMLELEMENT(NAME e, XMLATTRIBUTES(x AS a, y AS b), z)` | `'e', 'a b', x, y, z` |
//! | `XMLFOREST(x AS a, y AS b)` | `'a b', x, y` |
//! | `XMLPARSE(CONTENT x)` | `'CONTENT', x, 'STRIP'` |
//! | `XMLPI(NAME p, x)` | `'p', x` |
//! | `XMLROOT(x, VERSION v, STANDALONE YES)` | `x, v, 'YES'` |
//! | `XMLSERIALIZE(CONTENT x AS t)` | `'CONTENT', x, NULL::t` |
//! | `XMLTABLE(p PASSING x COLUMNS c t PATH q)` | `x, p, 'column:c', NULL::t, 'path:', q` |
//!
//! Source: PostgreSQL 15 manual, 9.15.

use sql_error::SqlError;
use sql_types::special::xml::escape_name;
use sql_types::unicode;
use sqlparser::ast::{CastKind, DataType, Expr, Value};

use super::call::catalog_call;
use super::expression::cast;
use super::{Grammar, Result};

impl Grammar<'_, '_> {
    /// The text between the parentheses of a construct.
    pub(super) fn xml_call(&mut self, name: &str) -> Result<Expr> {
        self.deepen(2)?;
        let args = match name {
            "xmlconcat" => self.list(Self::expression)?,
            "xmlelement" => self.xml_element()?,
            "xmlexists" => vec![self.nested(Self::operand)?, self.xml_passing()?],
            "xmlforest" => {
                let (names, values) = self.xml_named_values("element")?;
                [vec![string(&names.join(" "))], values].concat()
            }
            "xmlparse" => {
                let (option, value) = (self.xml_option()?, self.expression()?);
                let whitespace = self.choose([("preserve whitespace", "PRESERVE"), ("strip whitespace", "STRIP")]);
                vec![option, value, string(whitespace.unwrap_or("STRIP"))]
            }
            "xmlpi" => {
                let target = self.xml_name()?;
                [target].into_iter().chain(self.behind(",", Self::expression)?).collect()
            }
            "xmlroot" => self.xml_root()?,
            "xmlserialize" => return self.xml_serialize(),
            _ => self.xml_table()?,
        };
        Ok(catalog_call(name, args))
    }

    /// `DOCUMENT` or `CONTENT`.
    fn xml_option(&mut self) -> Result<Expr> {
        self.one_of([("document", "DOCUMENT"), ("content", "CONTENT")]).map(string)
    }

    /// `NAME name`.
    fn xml_name(&mut self) -> Result<Expr> {
        self.expect("name")?;
        Ok(string(&escape_name(&self.folded()?, false)))
    }

    /// `NAME name [, XMLATTRIBUTES(…)] [, content, …]`.
    fn xml_element(&mut self) -> Result<Vec<Expr>> {
        let element = self.xml_name()?;
        let (mut names, mut values) = (Vec::new(), Vec::new());
        if self.take(", xmlattributes (") {
            (names, values) = self.xml_named_values("attribute")?;
            self.expect(")")?;
        }

        let mut seen = std::collections::BTreeSet::new();
        if let Some(name) = names.iter().find(|name| !seen.insert(*name)) {
            return Err(SqlError::syntax(format!("XML attribute name \"{name}\" appears more than once")));
        }
        let content = self.behind(",", |grammar| grammar.list(Self::expression))?.unwrap_or_default();
        Ok([element, string(&names.join(" "))].into_iter().chain(values).chain(content).collect())
    }

    /// `value [AS name], …`, as XML names and values.
    fn xml_named_values(&mut self, kind: &str) -> Result<(Vec<String>, Vec<Expr>)> {
        let entries = self.list(|grammar| {
            let value = grammar.expression()?;
            let name = match (grammar.behind("as", Self::folded)?, column_name(&value)) {
                (Some(alias), _) => escape_name(&alias, false),
                (None, Some(column)) => escape_name(&column, true),
                (None, None) => {
                    return Err(SqlError::syntax(format!("unnamed XML {kind} value must be a column reference")));
                }
            };
            Ok((name, value))
        })?;
        Ok(entries.into_iter().unzip())
    }

    /// `value, VERSION {text | NO VALUE} [, STANDALONE {YES | NO | NO VALUE}]`.
    fn xml_root(&mut self) -> Result<Vec<Expr>> {
        let value = self.expression()?;
        self.expect(", version")?;
        let version = if self.take("no value") { Expr::value(Value::Null) } else { self.expression()? };

        let standalone = self.behind(",", |grammar| {
            grammar.expect("standalone")?;
            grammar.one_of([("yes", "YES"), ("no value", "NO VALUE"), ("no", "NO")])
        })?;
        Ok(vec![value, version, string(standalone.unwrap_or_default())])
    }

    /// `{DOCUMENT | CONTENT} value AS type [NO INDENT]`. The cast gives the result its type modifier.
    fn xml_serialize(&mut self) -> Result<Expr> {
        let (option, value) = (self.xml_option()?, self.expression()?);
        self.expect("as")?;
        let ty = self.data_type()?;
        self.refuse("indent", "XMLSERIALIZE … INDENT")?;
        self.take("no indent");

        let call = catalog_call("xmlserialize", vec![option, value, null_of(ty.clone())]);
        Ok(cast(CastKind::Cast, Box::new(call), ty))
    }

    /// `PASSING [BY {REF | VALUE}] document [BY {REF | VALUE}]`. As in PostgreSQL, both pass by value.
    fn xml_passing(&mut self) -> Result<Expr> {
        self.expect("passing")?;
        self.choose([("by ref", ()), ("by value", ())]);
        let document = self.nested(Self::operand)?;
        self.choose([("by ref", ()), ("by value", ())]);
        Ok(document)
    }

    /// `[XMLNAMESPACES(uri AS prefix, …),] path PASSING document COLUMNS column, …`.
    fn xml_table(&mut self) -> Result<Vec<Expr>> {
        let mut clauses = Vec::new();
        if self.take("xmlnamespaces (") {
            self.list(|grammar| {
                grammar.refuse("default", "a DEFAULT namespace")?;
                let uri = grammar.restricted_expression()?;
                grammar.expect("as")?;
                clauses.extend([string(&format!("namespace:{}", grammar.folded()?)), uri]);
                Ok(())
            })?;
            self.expect(") ,")?;
        }

        let (path, document) = (self.nested(Self::operand)?, self.xml_passing()?);
        self.expect("columns")?;
        self.list(|grammar| grammar.xml_column(&mut clauses))?;
        Ok([document, path].into_iter().chain(clauses).collect())
    }

    /// `name FOR ORDINALITY`, or `name type` with `PATH path`, `DEFAULT value` and `[NOT] NULL` in any order.
    fn xml_column(&mut self, clauses: &mut Vec<Expr>) -> Result<()> {
        let name = if self.at_name() { self.folded()? } else { return self.unexpected() };
        if self.take("for ordinality") {
            clauses.extend([string(&format!("ordinality:{name}")), Expr::value(Value::Null)]);
            return Ok(());
        }
        clauses.extend([string(&format!("column:{name}")), null_of(self.data_type()?)]);

        let (mut path, mut default, mut is_required) = (None, None, None);
        loop {
            let is_repeated = if self.take("path") {
                path.replace(self.restricted_expression()?).is_some()
            } else if self.take("default") {
                default.replace(self.restricted_expression()?).is_some()
            } else if let Some(choice) = self.choose([("not null", true), ("null", false)]) {
                is_required.replace(choice).is_some()
            } else {
                break;
            };
            if is_repeated {
                return Err(SqlError::syntax(format!("conflicting or redundant options for column \"{name}\"")));
            }
        }

        let required = (is_required == Some(true)).then(|| Expr::value(Value::Null));
        for (key, value) in [("default:", default), ("path:", path), ("required:", required)] {
            clauses.extend(value.into_iter().flat_map(|value| [string(key), value]));
        }
        Ok(())
    }
}

fn string(text: &str) -> Expr {
    Expr::value(Value::EscapedStringLiteral(text.to_owned()))
}

fn null_of(ty: DataType) -> Expr {
    cast(CastKind::Cast, Box::new(Expr::value(Value::Null)), ty)
}

fn column_name(value: &Expr) -> Option<String> {
    let name = match value {
        Expr::Nested(inner) => return column_name(inner),
        Expr::Identifier(name) => name,
        Expr::CompoundIdentifier(parts) => parts.last()?,
        _ => return None,
    };
    Some(if name.quote_style.is_some() { name.value.clone() } else { unicode::lowercase(&name.value) })
}
