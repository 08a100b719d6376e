//! `pg_get_object_address`: finds an object by the kind, names and arguments that `pg_identify_object_as_address` gives.

use sql_catalog::pg_catalog::{Context, layout};
use sql_context::names::quote_identifier;
use sql_error::{SqlError, code};
use sql_types::{Datum, Names, PgType};

use super::ObjectId;
use super::listed::{KINDS, default_privileges_target, member_number, relation_kind};
use crate::entry::Entry;

type Result<T> = std::result::Result<T, SqlError>;

pub(crate) fn find(context: &Context, arguments: &[Datum]) -> Result<ObjectId> {
    let kind = arguments[0].as_str().unwrap_or_default();
    let list = |array: &Datum| {
        let texts = array.elements().iter().map(|text| text.as_str().map(str::to_owned));
        texts.collect::<Option<Vec<_>>>().ok_or_else(|| invalid("name or argument lists may not contain nulls"))
    };

    let (names, arguments) = (list(&arguments[1])?, list(&arguments[2])?);
    if names.is_empty() {
        return Err(invalid("name list length must be at least 1"));
    }
    Request { context, kind, names: &names, arguments: &arguments }.find()
}

struct Request<'a> {
    context: &'a Context,
    kind: &'a str,
    /// Not empty.
    names: &'a [String],
    arguments: &'a [String],
}

impl Request<'_> {
    fn find(&self) -> Result<ObjectId> {
        match self.kind {
            "table" | "index" | "sequence" | "view" | "materialized view" | "foreign table" => self.relation(),
            "table column" | "foreign table column" => self.column(),
            "default value" => {
                let column = self.column()?;
                let mut defaults = Entry::all(self.context, "pg_attrdef", "adrelid", column.id);
                self.found("pg_attrdef", defaults.find(|entry| entry.oid("adnum") == column.column))
            }
            "table constraint" => self.part("pg_constraint", "conrelid"),
            "trigger" => self.part("pg_trigger", "tgrelid"),
            "policy" => self.part("pg_policy", "polrelid"),
            "rule" => self.part("pg_rewrite", "ev_class"),
            "function" | "procedure" | "aggregate" => self.routine(),
            "operator" => self.operator(),
            "type" => Ok(ObjectId::new("pg_type", self.type_id(only(self.names, "name")?)?)),
            "domain constraint" => {
                let (domain, name) = (only(self.names, "name")?, only(self.arguments, "argument")?);
                let mut constraints = Entry::all(self.context, "pg_constraint", "contypid", self.type_id(domain)?);
                self.found("pg_constraint", constraints.find(|entry| entry.text("name") == name))
            }
            "cast" => {
                let (source, target) = (only(self.names, "name")?, only(self.arguments, "argument")?);
                let (source, target) = (self.type_id(source)?, self.type_id(target)?);
                let mut casts = Entry::all(self.context, "pg_cast", "castsource", source);
                self.found("pg_cast", casts.find(|entry| entry.oid("casttarget") == target))
            }
            "publication relation" => {
                let table = self.context.object_oid(&dotted(self.names), PgType::Regclass)?;
                self.publication_member("pg_publication_rel", ("prrelid", table))
            }
            "publication namespace" => {
                self.publication_member("pg_publication_namespace", ("pnnspid", self.named("pg_namespace")?.id))
            }
            "default acl" => self.default_privileges(),
            "operator of access method" => self.member("pg_amop", "amopfamily"),
            "function of access method" => self.member("pg_amproc", "amprocfamily"),
            "large object" | "parameter ACL" => {
                Err(SqlError::unsupported(format!("pg_get_object_address for the type \"{}\"", self.kind)))
            }
            kind => match KINDS.into_iter().find(|(_, own)| *own == kind) {
                None | Some(("pg_class" | "pg_constraint" | "pg_proc", _)) => {
                    Err(invalid(format!("unrecognized object type \"{kind}\"")))
                }
                Some((class, _)) => self.named(class),
            },
        }
    }

    fn relation(&self) -> Result<ObjectId> {
        let id = self.context.object_oid(&dotted(self.names), PgType::Regclass)?;
        let entry = Entry::of(self.context, "pg_class", id);
        if entry.is_none_or(|entry| relation_kind(entry.text("relkind")) != self.kind) {
            return Err(self.wrong_kind());
        }
        Ok(ObjectId::new("pg_class", id))
    }

    /// The relation that all names but the last stand for.
    fn owner(&self) -> Result<u32> {
        match &self.names[..self.names.len() - 1] {
            [] => Err(SqlError::new(code::SYNTAX_ERROR, "must specify relation and object name")),
            relation => self.context.object_oid(&dotted(relation), PgType::Regclass),
        }
    }

    fn column(&self) -> Result<ObjectId> {
        let id = self.owner()?;
        let column = Entry::all(self.context, "pg_attribute", "attrelid", id).find(|entry| self.is_named(entry));
        let column = column.ok_or_else(|| self.missing(code::UNDEFINED_COLUMN))?;
        Ok(ObjectId { class: "pg_class", id, column: column.oid("attnum") })
    }

    fn part(&self, class: &'static str, owner_column: &str) -> Result<ObjectId> {
        let mut parts = Entry::all(self.context, class, owner_column, self.owner()?);
        self.found(class, parts.find(|entry| self.is_named(entry)))
    }

    fn routine(&self) -> Result<ObjectId> {
        let signature = format!("{}({})", dotted(self.names), self.argument_list()?);
        let object = ObjectId::new("pg_proc", self.context.object_oid(&signature, PgType::Regprocedure)?);

        match object.identify(self.context)?.kind {
            "aggregate" if self.kind == "function" => Ok(object),
            kind if kind == self.kind => Ok(object),
            _ => Err(self.wrong_kind()),
        }
    }

    fn operator(&self) -> Result<ObjectId> {
        if self.arguments.len() != 2 {
            return Err(invalid("argument list length must be exactly 2"));
        }
        self.context.check_qualifier(self.names)?;

        let (schema, symbol) = self.names.split_at(self.names.len() - 1);
        let qualifier = schema.last().map(|schema| quote_identifier(schema) + ".").unwrap_or_default();
        let signature = format!("{qualifier}{}({})", symbol[0], self.argument_list()?);
        Ok(ObjectId::new("pg_operator", self.context.object_oid(&signature, PgType::Regoperator)?))
    }

    /// An operator or a function of a family. The last name is its number.
    fn member(&self, class: &'static str, family_column: &str) -> Result<ObjectId> {
        let ([_, _, .., number], [left, right]) = (self.names, self.arguments) else {
            return Err(invalid("expected at least 3 names and exactly 2 arguments"));
        };
        let names = &self.names[..self.names.len() - 1];
        let family = Request { kind: "operator family", names, ..*self }.named("pg_opfamily")?;
        let types = [self.type_id(left)?, self.type_id(right)?];

        let found = Entry::all(self.context, class, family_column, family.id).find(|entry| {
            number.parse::<u32>() == Ok(member_number(entry))
                && [entry.oid("lefttype"), entry.oid("righttype")] == types
        });
        self.found(class, found)
    }

    /// The membership of a table or a schema, given as a column and an OID, in the publication that the argument names.
    fn publication_member(&self, class: &'static str, (column, id): (&str, u32)) -> Result<ObjectId> {
        let name = only(self.arguments, "argument")?;
        let publication = self.context.catalog.publication_named(self.context.session.database_id, name)?;
        self.found(
            class,
            Entry::all(self.context, class, column, id).find(|entry| entry.oid("pubid") == publication.id),
        )
    }

    fn default_privileges(&self) -> Result<ObjectId> {
        let target = only(self.arguments, "argument")?;
        if default_privileges_target(target).is_none() {
            return Err(invalid(format!("unrecognized default ACL object type \"{target}\"")));
        }

        let role = self.context.catalog.role_named(&self.names[0])?.id;
        let found = Entry::all(self.context, "pg_default_acl", "defaclrole", role).find(|entry| {
            entry.text("objtype") == target
                && self.context.schema_name_of(entry.oid("namespace")) == self.names.get(1).map(String::as_str)
        });
        self.found("pg_default_acl", found)
    }

    /// An object that its name identifies, within its schema and its access method if it has those.
    fn named(&self, class: &'static str) -> Result<ObjectId> {
        let mut entries = Vec::from_iter(Entry::every(self.context, class).filter(|entry| self.is_named(entry)));
        let has_column = |suffix: &str| {
            layout::table("pg_catalog", class)
                .is_some_and(|table| table.columns.iter().any(|own| own.name.ends_with(suffix)))
        };
        if !has_column("namespace") || class == "pg_extension" {
            only(self.names, "name")?;
            return self.found(class, entries.pop());
        }

        let mut names = self.names;
        if has_column("method") {
            if names.len() < 2 {
                return Err(invalid("name list length must be at least 2"));
            }
            let method = Request { kind: "access method", names: &names[..1], ..*self }.named("pg_am")?;
            entries.retain(|entry| entry.oid("method") == method.id);
            names = &names[1..];
        }

        self.context.check_qualifier(names)?;
        let schemas = match names {
            [.., schema, _] => Vec::from_iter(self.context.schema_oid(schema)),
            _ => self.context.function_schemas(),
        };
        let first = schemas.iter().find_map(|id| entries.iter().position(|entry| entry.oid("namespace") == *id));
        self.found(class, first.map(|position| entries.swap_remove(position)))
    }

    fn type_id(&self, name: &str) -> Result<u32> {
        self.context.object_oid(name, PgType::Regtype)
    }

    /// The argument types, which must exist.
    fn argument_list(&self) -> Result<String> {
        self.arguments.iter().try_for_each(|name| self.type_id(name).map(drop))?;
        Ok(self.arguments.join(","))
    }

    fn is_named(&self, entry: &Entry) -> bool {
        self.names.last().is_some_and(|name| entry.text("name") == name)
    }

    fn found(&self, class: &'static str, entry: Option<Entry>) -> Result<ObjectId> {
        let sqlstate = match class {
            "pg_namespace" => code::INVALID_SCHEMA_NAME,
            "pg_database" => code::INVALID_CATALOG_NAME,
            "pg_attrdef" => code::UNDEFINED_COLUMN,
            _ => code::UNDEFINED_OBJECT,
        };
        entry.map(|entry| ObjectId::new(class, entry.oid("oid"))).ok_or_else(|| self.missing(sqlstate))
    }

    fn missing(&self, sqlstate: &'static str) -> SqlError {
        SqlError::new(sqlstate, format!("{} \"{}\" does not exist", self.kind, self.names.join(".")))
    }

    fn wrong_kind(&self) -> SqlError {
        let message = format!("\"{}\" is not of the type \"{}\"", self.names.join("."), self.kind);
        SqlError::new(code::WRONG_OBJECT_TYPE, message)
    }
}

fn only<'l>(list: &'l [String], what: &str) -> Result<&'l str> {
    match list {
        [only] => Ok(only),
        _ => Err(invalid(format!("{what} list length must be exactly 1"))),
    }
}

fn dotted(names: &[String]) -> String {
    Vec::from_iter(names.iter().map(|name| quote_identifier(name))).join(".")
}

fn invalid(message: impl Into<String>) -> SqlError {
    SqlError::new(code::INVALID_PARAMETER_VALUE, message.into())
}
