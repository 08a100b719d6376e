//! Prints constants, in the reader's time zone and styles.

use sql_catalog::definition::Constant;
use sql_types::{Datum, PgType, Special, Type, to_text};

use super::scope::Scope;

/// A constant, with a cast unless its spelling implies its type.
pub(super) fn typed(scope: Scope<'_>, constant: &Constant, declared: &Type) -> String {
    let ty = declared.base;
    // Other types apply their modifier in a cast.
    let typmod = if ty == PgType::Interval { declared.typmod } else { -1 };

    let text = literal(scope, constant, ty);
    let needs_cast = match ty {
        PgType::Unknown => *constant == Constant::Null && !scope.is_source(),
        // Cluster version 4 cannot name a row type.
        _ if *constant == Constant::Null && PgType::relation_of_oid(ty.oid()).is_some() => !scope.is_source(),
        _ => *constant == Constant::Null || text.starts_with('\''),
    };
    if needs_cast { format!("{text}::{}", scope.context.type_declaration(ty, typmod)) } else { text }
}

/// A constant without its type.
pub(super) fn literal(scope: Scope<'_>, constant: &Constant, ty: PgType) -> String {
    let text = match (constant, scope.context.catalog.constant_value(constant, ty, scope.context.session.types.folding))
    {
        (Constant::Null, _) => return "NULL".to_owned(),
        (_, Ok(mut value)) => {
            if scope.is_source() {
                keep_xml_declarations(&mut value);
            }
            to_text(&value, ty, -1, &scope.context.session.types)
        }
        (Constant::Text(text), Err(_)) => text.clone(),
        (_, Err(_)) => return super::names::MISSING.to_owned(),
    };

    // A sign would be read back as an operator.
    let is_unsigned = text.starts_with(|first: char| first.is_ascii_digit());
    match ty {
        PgType::Bool => (text == "t").to_string(),
        PgType::Int4 if is_unsigned => text,
        PgType::Numeric if is_unsigned && text.contains('.') => text,
        _ => quoted(&text),
    }
}

pub(super) fn quoted(text: &str) -> String {
    format!("'{}'", text.replace('\'', "''"))
}

/// Replaces XML values with their text, because the type's output omits a redundant `<?xml …?>` declaration.
fn keep_xml_declarations(value: &mut Datum) {
    match value {
        Datum::Array(array) => array.values.iter_mut().for_each(keep_xml_declarations),
        Datum::Record(record) => record.values.iter_mut().for_each(keep_xml_declarations),
        _ => {
            if let Some(Special::Xml(text)) = value.as_special() {
                *value = Datum::Text(text.clone());
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use sql_types::{TypeSettings, parse_text};

    use super::*;

    #[test]
    fn xml_literals_keep_their_declarations() {
        let settings = TypeSettings::default();
        for (ty, text) in
            [(PgType::Xml, "<?xml version='1.0'?><a/>"), (PgType::XmlArray, "{\"<?xml version='1.0'?><a/>\"}")]
        {
            let mut value = parse_text(text, ty, -1, &settings).expect("well-formed XML");
            keep_xml_declarations(&mut value);
            assert_eq!(to_text(&value, ty, -1, &settings), text);
        }
    }
}
