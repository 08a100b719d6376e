//! ALTER SCHEMA … RENAME. Objects know their schema by its OID; what is kept as text gets the new name.
//!
//! ```text
//!   nextval('app.s'::regclass) + app.f(x::app.t)   ── RENAME TO shop ─▶   nextval('shop.s'::regclass) + shop.f(x::shop.t)
//! ```
//!
//! Each such text is bound afterwards, and the change is refused if one cannot be. The bodies of routines stay, as in PostgreSQL.

use std::ops::Range;

use sql_bind::normalize;
use sql_catalog::pg_catalog::Context;
use sql_catalog::{Abbreviation, Descriptor, Privileges, SchemaDescriptor, ViewDefinition};
use sql_context::names::{may_mention, quote_identifier};
use sql_error::SqlError;
use sql_parser::qualified_names;
use sql_types::Names;
use sqlparser::ast::Ident;

use crate::context::{CommandTag, Ddl, done};
use crate::ownership::{objects_in, require_on_database};
use crate::schema::{check_schema_name, schema_to_change};
use crate::user_type::{texts, verify};

/// A schema as it was, in the catalog as it was, and its new name.
struct Renaming {
    context: Context,
    old: SchemaDescriptor,
    new: String,
}

pub(crate) async fn rename_schema(ddl: &mut Ddl<'_>, name: &Ident, new: String) -> Result<CommandTag, SqlError> {
    let (old, context) = (schema_to_change(ddl, name).await?, ddl.context());
    require_on_database(ddl, Privileges::CREATE)?;
    check_schema_name(ddl, &new)?;
    if context.catalog.is_temporary(old.id) {
        return Err(SqlError::unsupported("renaming a temporary schema"));
    }
    // A table has copies of the types that it uses, so those are written first.
    let mut ids = Vec::from_iter(objects_in(&context.catalog, old.database_id));
    ids.sort_by_key(|id| context.catalog.table(*id).is_some());
    let (renaming, mut changed) = (Renaming { context, old, new }, Vec::<Descriptor>::new());
    for id in ids {
        let Some(mut object) = renaming.context.catalog.descriptor(id) else { continue };
        let has_copy = matches!(&object, Descriptor::Table(table) if changed.iter().any(|ty| table.uses_type(ty.id())));
        if (renaming.follow(&mut object)? || has_copy)
            && let Some(mut locked) = ddl.descriptor_to_change(id).await?
        {
            renaming.follow(&mut locked)?;
            changed.push(locked);
        }
    }
    ddl.put_descriptor(Descriptor::Schema(SchemaDescriptor { name: renaming.new, ..renaming.old })).await?;
    for object in &changed {
        ddl.put_descriptor(object.clone()).await?;
    }
    let context = ddl.context();
    for object in changed.iter().filter_map(|object| context.catalog.descriptor(object.id())) {
        verify(&object, &context).map_err(|error| cannot_follow(&error.message))?;
    }
    done("ALTER SCHEMA")
}

impl Renaming {
    /// Writes the new name into the texts of an object. Answers whether any of them may have had the old one.
    fn follow(&self, object: &mut Descriptor) -> Result<bool, SqlError> {
        let (written, mut is_concerned) = (quote_identifier(&self.new), false);
        let mentions = |text: &str| may_mention(&text.to_ascii_lowercase(), &self.old.name.to_ascii_lowercase());
        for text in texts(object) {
            let places = self.places(text)?;
            is_concerned |= mentions(text) || !places.is_empty();
            places.into_iter().for_each(|(place, written)| text.replace_range(place, &written));
        }
        for definition in definitions(object) {
            let places = self.places(&definition.query)?;
            is_concerned |= mentions(&definition.query) || !places.is_empty();
            for (place, written) in places {
                let (old_end, new_end) = (place.end, place.start + written.len());
                if let sql_catalog::definition::StoredDefinition::Legacy(text) = &mut definition.query {
                    text.replace_range(place, &written);
                }
                let behind = definition.abbreviations.iter_mut().filter(|(at, _)| *at >= old_end);
                behind.for_each(|(at, _)| *at = *at - old_end + new_end);
            }
            for (_, abbreviation) in &mut definition.abbreviations {
                let Abbreviation::Star(columns) = abbreviation else { continue };
                for place in self.schemas_in_star(columns) {
                    columns.replace_range(place, &written);
                    is_concerned = true;
                }
            }
            for name in definition.search_path.iter_mut().filter(|name| **name == self.old.name) {
                (*name, is_concerned) = (self.new.clone(), true);
            }
        }
        Ok(is_concerned)
    }

    /// Where the old name stands in a text and how the new one is written there, from the last place to the first.
    fn places(&self, text: &str) -> Result<Vec<(Range<usize>, String)>, SqlError> {
        let written = quote_identifier(&self.new);
        let mut names = Vec::from_iter(qualified_names(text).into_iter().map(|found| (found, written.clone())));
        for (string, _) in self.context.named_relations(text) {
            let start = string.start + 1;
            let content = text[start..string.end].rsplit_once('\'').unwrap_or_default().0;
            for (bytes, mut pair) in qualified_names(content) {
                pair.iter_mut().for_each(|name| name.value = name.value.replace("''", "'"));
                names.push(((start + bytes.start..start + bytes.end, pair), written.replace('\'', "''")));
            }
        }

        let mut places = Vec::new();
        for ((bytes, [qualifier, name]), written) in names {
            match normalize(&qualifier) {
                _ if !self.holds(&normalize(&name)) => {}
                old if old == self.old.name => places.push((bytes, written)),
                new if new == self.new => return Err(cannot_follow(&format!("{qualifier}.{name} would be ambiguous"))),
                _ => {}
            }
        }
        places.sort_by_key(|(bytes, _)| std::cmp::Reverse(bytes.start));
        Ok(places)
    }

    /// The same for the expansion of a `*`, where only the first of three dotted names is a schema.
    fn schemas_in_star(&self, columns: &str) -> Vec<Range<usize>> {
        let names = qualified_names(columns);
        let schema = |pair: &[(Range<usize>, [Ident; 2])]| {
            let [(bytes, [qualifier, _]), (next, _)] = pair else { return None };
            (next.start == bytes.end + 1 && normalize(qualifier) == self.old.name).then(|| bytes.clone())
        };
        names.windows(2).rev().filter_map(schema).collect()
    }

    /// Whether anything in the schema has this name: a table that is called as the schema is may qualify its columns.
    fn holds(&self, name: &str) -> bool {
        let (catalog, id) = (&self.context.catalog, self.old.id);
        catalog.relation(id, name).is_some()
            || self.context.user_type_oid(&self.context.name_in_schema(id, name)).is_some()
            || !catalog.routines_named(&[id], name).is_empty()
            || catalog.extension_with(&[id], name).is_some()
    }
}

/// The query of a view, and the conditions of triggers and policies.
fn definitions(object: &mut Descriptor) -> Vec<&mut ViewDefinition> {
    let Descriptor::Table(table) = object else { return Vec::new() };
    let of_triggers = table.triggers.iter_mut().map(|trigger| &mut trigger.condition);
    let of_policies = table.row_security.policies.iter_mut().flat_map(|policy| [&mut policy.using, &mut policy.check]);
    of_triggers.chain(of_policies).chain([&mut table.view]).flatten().collect()
}

fn cannot_follow(cause: &str) -> SqlError {
    SqlError::unsupported("a new name of a schema that a default, a constraint or a view cannot follow")
        .detail(format!("It would fail with: {cause}."))
        .hint("Drop that, and create it again afterwards.")
}
