//! The four types of XPath, and their conversions and comparisons.

use sql_error::checkpoint;
use sql_types::special::xml::Document;

use super::Result;
use super::syntax::invalid;

/// The node that an expression is evaluated for.
#[derive(Clone, Copy)]
pub(super) struct Focus<'a> {
    pub document: &'a Document<'a>,
    pub node: usize,
    /// From 1.
    pub position: usize,
    pub size: usize,
}

pub(super) enum Value {
    /// Distinct, and in document order.
    Nodes(Vec<usize>),
    Boolean(bool),
    Number(f64),
    Text(String),
}

impl Value {
    pub fn nodes(&self) -> Result<&[usize]> {
        if let Value::Nodes(nodes) = self { Ok(nodes) } else { Err(invalid("A value is not a node set.")) }
    }

    pub fn boolean(&self) -> bool {
        match self {
            Value::Nodes(nodes) => !nodes.is_empty(),
            Value::Boolean(value) => *value,
            Value::Number(number) => number.abs() > 0.0,
            Value::Text(text) => !text.is_empty(),
        }
    }

    pub fn number(&self, document: &Document<'_>) -> f64 {
        match self {
            Value::Boolean(value) => f64::from(*value),
            Value::Number(number) => *number,
            _ => {
                let text = self.text(document);
                let text = text.trim_ascii();
                let is_decimal = text.trim_start_matches(['-', '.']).starts_with(|c: char| c.is_ascii_digit());
                text.parse().ok().filter(|_| is_decimal).unwrap_or(f64::NAN)
            }
        }
    }

    pub fn text(&self, document: &Document<'_>) -> String {
        match self {
            Value::Nodes(nodes) => nodes.first().map(|id| document.text(*id)).unwrap_or_default(),
            Value::Boolean(value) => value.to_string(),
            // PostgreSQL shows 15 significant digits. Adding zero drops the sign of a zero.
            Value::Number(number) => {
                (format!("{number:.14e}").parse().unwrap_or(*number) + 0.0).to_string().replace("inf", "Infinity")
            }
            Value::Text(text) => {
                checkpoint::allocate(text.len());
                text.clone()
            }
        }
    }

    /// A comparison with a node set holds if it holds for any of its nodes.
    pub fn compare(&self, symbol: &str, other: &Value, document: &Document<'_>) -> bool {
        use Value::{Boolean, Nodes, Text};
        let is_equality = matches!(symbol, "=" | "!=");
        let text_of = |id: &usize| Text(document.text(*id));

        let order = match (self, other) {
            (Nodes(_), Boolean(_)) | (Boolean(_), Nodes(_)) => Some(self.boolean().cmp(&other.boolean())),
            (Nodes(nodes), _) => return nodes.iter().any(|id| text_of(id).compare(symbol, other, document)),
            (_, Nodes(nodes)) => return nodes.iter().any(|id| self.compare(symbol, &text_of(id), document)),
            (Boolean(_), _) | (_, Boolean(_)) if is_equality => Some(self.boolean().cmp(&other.boolean())),
            (Text(left), Text(right)) if is_equality => Some(left.cmp(right)),
            _ => self.number(document).partial_cmp(&other.number(document)),
        };
        order.map_or(symbol == "!=", |order| match symbol {
            "=" => order.is_eq(),
            "!=" => order.is_ne(),
            "<" => order.is_lt(),
            "<=" => order.is_le(),
            ">" => order.is_gt(),
            _ => order.is_ge(),
        })
    }
}
