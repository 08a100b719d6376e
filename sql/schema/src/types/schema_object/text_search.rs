//! The definitions of text search configurations and dictionaries.

use std::collections::BTreeSet;

use sql_bind::name_parts;
use sql_catalog::definition::{Constant, Node, NodeKind};
use sql_catalog::pg_catalog::Context;
use sql_catalog::{ColumnDescriptor, DictionaryDefinition, DictionaryTemplate, ObjectDefinition, TokenMappings};
use sql_context::ObjectClass;
use sql_error::{SqlError, code};
use sql_parser::{MappingChange, ObjectChange, ObjectOption, Statement};
use sql_types::PgType;
use sql_types::text_search::{STOP_LISTS, TokenType, languages};
use sqlparser::ast::ObjectName;

use crate::change::{Change, Online};
use crate::context::Ddl;
use crate::indexes::function_indexes::concurrent_use;
use crate::indexes::reindex::rebuild;

pub(super) fn define_configuration(context: &Context, options: &[ObjectOption]) -> Result<ObjectDefinition, SqlError> {
    match options {
        [(option, name)] if option == "copy" => {
            Ok(context.catalog.find_object(&context.session, ObjectClass::Configuration, name)?.definition.clone())
        }
        [(option, name)] if option == "parser" => match name.join(".").as_str() {
            "default" | "pg_catalog.default" => Ok(ObjectDefinition::Configuration(TokenMappings::new())),
            other => Err(undefined(format!("text search parser \"{other}\" does not exist"))),
        },
        _ => Err(SqlError::syntax("a text search configuration takes one option, PARSER or COPY")),
    }
}

pub(super) fn define_dictionary(options: &[ObjectOption]) -> Result<ObjectDefinition, SqlError> {
    let (templates, options): (Vec<_>, Vec<_>) = options.iter().cloned().partition(|(name, _)| name == "template");
    let template = match templates.last().and_then(|(_, name)| name.last()).map(String::as_str) {
        Some("simple") => DictionaryTemplate::Simple,
        Some("snowball") => DictionaryTemplate::Snowball,
        Some("unaccent") => DictionaryTemplate::Unaccent,
        Some(name @ ("ispell" | "synonym" | "thesaurus")) => {
            return Err(SqlError::unsupported(format!("the text search template {name}"))
                .detail("It reads files on the server."));
        }
        Some(other) => return Err(undefined(format!("text search template \"{other}\" does not exist"))),
        None => return Err(SqlError::new("42P17", "text search template is required")),
    };

    let mut dictionary = DictionaryDefinition { template, options: Vec::new() };
    set_options(&mut dictionary, &options).map(|()| ObjectDefinition::Dictionary(dictionary))
}

pub(super) fn alter(
    ddl: &mut Ddl<'_>,
    definition: &mut ObjectDefinition,
    change: &ObjectChange,
) -> Result<(), SqlError> {
    match (definition, change) {
        (ObjectDefinition::Dictionary(dictionary), ObjectChange::SetOptions(options)) => {
            set_options(dictionary, options)
        }
        (ObjectDefinition::Configuration(mappings), ObjectChange::Mapping(tokens, change)) => {
            change_mappings(ddl, mappings, tokens, change)
        }
        _ => Err(SqlError::internal("a change does not fit the class of its object")),
    }
}

/// Rebuilds the indexes whose expressions may use a changed object. Writers could not find their old entries otherwise.
pub(super) async fn rebuild_indexes(ddl: &mut Ddl<'_>, statement: &Statement, id: u32) -> Result<(), SqlError> {
    let context = ddl.context();
    let mut affected = context.catalog.referrers(id);
    affected.insert(id);
    let is_affected = |node: &Node| match &node.kind {
        _ if !matches!(node.ty.base, PgType::Regconfig | PgType::Regdictionary) => false,
        NodeKind::Constant(Constant::Object(used)) => affected.contains(used),
        _ => true,
    };

    let is_stale = |column: &ColumnDescriptor| {
        let stored = column.generated.as_ref().filter(|_| column.is_virtual());
        stored.and_then(|stored| stored.resolved()).is_some_and(|tree| tree.nodes.iter().any(is_affected))
    };

    // The statement may have waited for its lock on the object while another transaction built an index.
    let (newest, known) = (ddl.node.manager.current(), ddl.host.locker().0.pin.committed().clone());
    let is_indexed = |id: &u32| newest.table(*id).is_some_and(|table| table.columns.iter().any(is_stale));
    if newest.changed_objects(&known).iter().any(is_indexed) {
        return Err(concurrent_use());
    }

    for table in Vec::from_iter(context.tables().cloned()) {
        let uses_it = |column_id| table.column_by_id(column_id).is_some_and(is_stale);
        if context.catalog.has_children(table.id) && table.partition_columns().any(|column| uses_it(column.id)) {
            let change = format!("changing text search rules that the partition key of \"{}\" uses", table.name);
            return Err(SqlError::unsupported(change).hint("Detach the partitions first."));
        }

        let mut stale = Vec::new();
        for index in table.indexes.iter().filter(|index| index.column_ids().any(uses_it)) {
            ddl.notice(format!("rebuilding index \"{}\", because its text search rules have changed", index.name));
            stale.push(index.id);
        }

        if !stale.is_empty() {
            let change = Change::begin(ddl, table.id, Online::Never).await?;
            rebuild(ddl, statement, change, Some(&stale)).await?;
        }
    }
    Ok(())
}

/// An option without a value is removed.
fn set_options(dictionary: &mut DictionaryDefinition, options: &[ObjectOption]) -> Result<(), SqlError> {
    use DictionaryTemplate::{Simple, Snowball, Unaccent};
    for (name, parts) in options {
        dictionary.options.retain(|(own, _)| own != name);
        let mut value = parts.join(".").to_lowercase();
        match (dictionary.template, name.as_str()) {
            _ if parts.is_empty() => continue,
            (Simple, "accept") => value = sql_context::settings::boolean(name, &value)?.to_string(),
            (Snowball, "language") if languages().any(|(_, known)| known == value) => {}
            (Snowball, "language") => {
                return Err(undefined(format!("no Snowball stemmer available for language \"{value}\"")));
            }
            (Simple | Snowball, "stopwords") if STOP_LISTS.iter().any(|(known, _)| *known == value) => {}
            (Unaccent, "rules") if value == "unaccent" => {}
            (Simple | Snowball, "stopwords") | (Unaccent, "rules") => {
                return Err(SqlError::unsupported(format!("the {name} file \"{value}\"")));
            }
            _ => return Err(invalid(format!("unrecognized dictionary parameter: \"{name}\""))),
        }
        dictionary.options.push((name.clone(), value));
    }

    if dictionary.template == Snowball && dictionary.option("language").is_none() {
        return Err(invalid("missing Language parameter".to_owned()));
    }
    Ok(())
}

fn change_mappings(
    ddl: &mut Ddl<'_>,
    mappings: &mut TokenMappings,
    names: &[String],
    change: &MappingChange,
) -> Result<(), SqlError> {
    let context = ddl.context();
    let dictionary = |name: &ObjectName| -> Result<u32, SqlError> {
        Ok(context.catalog.find_object(&context.session, ObjectClass::Dictionary, &name_parts(name)?)?.id)
    };
    let known = BTreeSet::from(TokenType::ALL.map(|(_, name, _)| name));
    if let Some(name) = names.iter().find(|name| !known.contains(name.as_str())) {
        return Err(invalid(format!("token type \"{name}\" does not exist")));
    }

    for (token, name, _) in TokenType::ALL {
        let token = token as u8;
        match change {
            _ if !names.is_empty() && !names.iter().any(|own| own == name) => {}
            MappingChange::Set { is_new, dictionaries } => {
                let ids = dictionaries.iter().map(dictionary).collect::<Result<_, _>>()?;
                if mappings.insert(token, ids).is_some() && *is_new {
                    return Err(SqlError::new(
                        code::UNIQUE_VIOLATION,
                        format!("mapping for token type \"{name}\" already exists"),
                    ));
                }
            }
            MappingChange::Replace { old, new } => {
                let (old, new) = (dictionary(old)?, dictionary(new)?);
                mappings.get_mut(&token).into_iter().flatten().filter(|id| **id == old).for_each(|id| *id = new);
            }
            MappingChange::Drop { if_exists } => {
                let missing = format!("mapping for token type \"{name}\" does not exist");
                match mappings.remove(&token) {
                    Some(_) => {}
                    None if *if_exists => ddl.notice(format!("{missing}, skipping")),
                    None => return Err(undefined(missing)),
                }
            }
        }
    }
    Ok(())
}

fn undefined(message: String) -> SqlError {
    SqlError::new(code::UNDEFINED_OBJECT, message)
}

fn invalid(message: String) -> SqlError {
    SqlError::new(code::INVALID_PARAMETER_VALUE, message)
}
