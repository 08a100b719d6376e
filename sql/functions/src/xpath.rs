//! `xpath`, `xpath_exists`, `XMLEXISTS` and `XMLTABLE`.
//!
//! Source: XPath 1.0; PostgreSQL 15 manual, 9.15.3.

mod evaluate;
mod library;
pub(super) mod serialize;
mod syntax;
mod table;
mod value;

use PgType::{Bool, Text, TextArray, Xml, XmlArray};
use sql_error::{SqlError, checkpoint, code};
use sql_types::special::xml::{Document, parse_document};
use sql_types::{Datum, PgType, Special, to_text};

use crate::registry::{Arg, Call, Registry, Ret, text};
use value::{Focus, Value};

type Result<T = Datum> = std::result::Result<T, SqlError>;

pub(super) fn register(r: &mut Registry) {
    for args in [&[Text, Xml][..], &[Text, Xml, TextArray]] {
        r.strict("xpath", args, XmlArray, xpath);
        r.strict("xpath_exists", args, Bool, exists);
    }
    r.strict("xmlexists", &[Text, Xml], Bool, exists);

    let args = [Arg::Is(PgType::Record), Arg::Is(Xml), Arg::Is(Text), Arg::Any];
    r.set("xmltable", &args, Ret::Same(0), table::rows).variadic().called_on_null().stable();
}

fn exists(_: &Call<'_>, a: &[Datum]) -> Result {
    Ok(Datum::Bool(!matches!(search(a)?.1, Value::Nodes(nodes) if nodes.is_empty())))
}

fn xpath(call: &Call<'_>, a: &[Datum]) -> Result {
    let (document, value) = search(a)?;
    let items = match value {
        Value::Nodes(nodes) => checkpoint::each(nodes.into_iter()).map(|id| serialize::node(&document, id)).collect(),
        Value::Number(number) => vec![to_text(&Datum::Float8(number), PgType::Float8, -1, call.settings())],
        other => vec![serialize::text(&other.text(&document))],
    };
    Ok(Datum::array(Xml, items.into_iter().map(|item| Datum::from(Special::Xml(item))).collect()))
}

fn search(a: &[Datum]) -> Result<(Document<'_>, Value)> {
    let Some(Special::Xml(xml)) = a[1].as_special() else { return Err(SqlError::internal("xpath received no XML")) };
    let namespaces = a.get(2).map(namespaces).transpose()?.unwrap_or_default();
    let path = syntax::parse(text(&a[0]), &namespaces)?;

    let document = parse_document(xml)?;
    let value = evaluate::evaluate(&path, Focus { document: &document, node: 0, position: 1, size: 1 })?;
    Ok((document, value))
}

/// Pairs of a prefix and its URI.
fn namespaces(array: &Datum) -> Result<Vec<[&str; 2]>> {
    let names = array.elements();
    if !names.is_empty() && !matches!(array.dimensions()[..], [_, ref pair] if pair.length == 2) {
        return Err(SqlError::new("22000", "invalid array for XML namespace mapping")
            .detail("Each row must have a prefix and a URI."));
    }
    if names.iter().any(Datum::is_null) {
        return Err(SqlError::new(code::NULL_VALUE_NOT_ALLOWED, "neither namespace name nor URI may be null"));
    }
    Ok(names.as_chunks::<2>().0.iter().map(|pair| pair.each_ref().map(text)).collect())
}
