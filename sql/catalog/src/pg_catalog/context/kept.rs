//! What the catalog keeps as text, written as the session's search path needs it.
//!
//! An expression is kept with the schemas of the types, functions and relations that it names. The query of a view is kept as it was written.

use std::ops::Range;

use sql_types::Names;

use super::{Context, may_mention, quote_identifier, shown_columns};
use crate::{Abbreviation, Table, ViewDefinition};

/// The functions whose first argument names a sequence, with what follows their names.
const SEQUENCE_CALLS: [&str; 3] = ["nextval(", "currval(", "setval("];
const REGCLASS_CAST: &str = "::regclass";

impl Context {
    /// A kept expression as the session would write it: what the search path shows stands without its schema.
    pub fn shown_expression(&self, expression: &str) -> String {
        let visible = self.types().filter(|ty| may_mention(expression, &ty.name) && self.is_type_visible(ty));
        let text = visible.fold(self.respell_relations(expression, |oid| self.relation_name(oid)), |text, ty| {
            text.replace(&format!("::{}", self.type_qualified_name(ty)), &format!("::{}", quote_identifier(&ty.name)))
        });
        let visible =
            self.functions_in(expression).filter(|(id, schema_id, _)| self.is_function_visible(*id, *schema_id));
        visible.fold(text, |text, (_, schema_id, name)| {
            text.replace(&(self.name_in_schema(schema_id, name) + "("), &(quote_identifier(name) + "("))
        })
    }

    /// An expression as it is kept, the relations that it names with their schemas. One of them may be about to get another schema or
    /// name: its OID, and those.
    pub fn qualify_relations(&self, expression: &str, renamed: Option<(u32, (u32, &str))>) -> String {
        self.respell_relations(expression, |oid| {
            let relation = self.relation(oid)?;
            let new = renamed.filter(|(id, _)| *id == oid).map(|(_, new)| new);
            let (schema_id, name) = new.unwrap_or((relation.schema_id(), relation.name()));
            Some(self.name_in_schema(schema_id, name))
        })
    }

    /// The relations that a kept expression names in strings: where each stands, with its cast, and its OID.
    pub fn named_relations(&self, expression: &str) -> Vec<(Range<usize>, u32)> {
        let lower = expression.to_ascii_lowercase();
        let named = |Range { start, end }| {
            let (before, behind) = (&lower[..start], &lower[end..]);
            let is_cast = behind.strip_prefix(REGCLASS_CAST).is_some_and(|rest| !rest.starts_with('['));
            let is_argument =
                SEQUENCE_CALLS.iter().any(|call| before.ends_with(call)) && behind.starts_with([')', ',']);
            if !is_cast && !is_argument {
                return None;
            }
            let oid = self.relation_oid(&expression[start + 1..end - 1].replace("''", "'"))?;
            Some((start..end + if is_cast { REGCLASS_CAST.len() } else { 0 }, oid))
        };
        strings(expression).into_iter().filter_map(named).collect()
    }

    fn respell_relations(&self, expression: &str, name_of: impl Fn(u32) -> Option<String>) -> String {
        let mut text = expression.to_owned();
        for (place, oid) in self.named_relations(expression).into_iter().rev() {
            if let Some(name) = name_of(oid) {
                text.replace_range(place, &format!("'{}'{REGCLASS_CAST}", name.replace('\'', "''")));
            }
        }
        text
    }

    /// The condition of a policy or a trigger as PostgreSQL prints it: in parentheses, if there is an operator at its top.
    pub fn shown_condition(&self, condition: &ViewDefinition) -> String {
        let (text, mut depth, mut quote) = (self.shown_text(condition), 0, None);
        let is_compound = text.chars().any(|next| {
            match (quote, next) {
                (Some(open), _) => quote = Some(open).filter(|open| *open != next),
                (None, '\'' | '"') => quote = Some(next),
                (None, '(') => depth += 1,
                (None, ')') => depth -= 1,
                (None, _) => return depth == 0 && !next.is_alphanumeric() && !"_.".contains(next),
            }
            false
        });
        if is_compound { format!("({text})") } else { text }
    }

    /// The query of a view, or a condition, with what it takes to mean the same here and now.
    pub fn shown_text(&self, view: &ViewDefinition) -> String {
        let mut text = view.query.legacy_text().unwrap_or_default().to_owned();
        for (at, abbreviation) in view.abbreviations.iter().rev() {
            let schema = match abbreviation {
                Abbreviation::Star(columns) => {
                    text.replace_range(
                        *at..=*at,
                        &format!(
                            "{}{columns}{}",
                            gap(text[..*at].chars().next_back()),
                            gap(text[at + 1..].chars().next())
                        ),
                    );
                    continue;
                }
                Abbreviation::Relation(oid) => {
                    self.relation(*oid).filter(|found| !self.is_visible(found)).map(|found| found.schema_id())
                }
                Abbreviation::Type(oid) => {
                    self.catalog.type_by_id(*oid).filter(|ty| !self.is_type_visible(ty)).map(|ty| ty.schema_id)
                }
                Abbreviation::Routine(oid) => {
                    let schema_id = self.catalog.descriptor(*oid).and_then(|found| found.schema_id());
                    schema_id.filter(|schema_id| !self.is_function_visible(*oid, *schema_id))
                }
            };
            if let Some(name) = schema.and_then(|schema| self.schema_name_of(schema)) {
                text.insert_str(*at, &format!("{}{}.", gap(text[..*at].chars().next_back()), quote_identifier(name)));
            }
        }
        text
    }

    /// The same as `pg_get_viewdef` has it: a statement whose columns have the view's names.
    pub fn view_definition(&self, table: &Table) -> Option<String> {
        let view = table.view.as_ref()?;
        let query = self.shown_text(view);
        if shown_columns(table).zip(&view.output_names).all(|(column, name)| column.name == *name) {
            return Some(format!(" {query};"));
        }
        let names = shown_columns(table).map(|column| quote_identifier(&column.name)).collect::<Vec<_>>().join(", ");
        Some(format!(" SELECT {names} FROM ({query}) AS {} ({names});", quote_identifier(&table.name)))
    }
}

/// What keeps a name apart from its neighbour.
fn gap(neighbour: Option<char>) -> &'static str {
    if neighbour.is_some_and(|neighbour| neighbour.is_alphanumeric() || matches!(neighbour, '_' | '"')) {
        " "
    } else {
        ""
    }
}

/// Where the strings of a kept expression stand, with their quotes.
fn strings(expression: &str) -> Vec<Range<usize>> {
    let (mut all, mut open) = (Vec::<Range<usize>>::new(), None);
    for (at, quote) in expression.match_indices(['\'', '"']) {
        match open {
            // Two quotes in a row stand for one.
            None if quote == "'" => {
                open = Some((all.pop_if(|last| last.end == at).map_or(at, |last| last.start), quote))
            }
            None => open = Some((at, quote)),
            Some((start, opened)) if opened == quote => {
                all.extend((quote == "'").then_some(start..at + 1));
                open = None;
            }
            Some(_) => {}
        }
    }
    all
}
