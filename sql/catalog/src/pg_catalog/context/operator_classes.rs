//! The operator classes and families that extensions and users add to the session's database.

use sql_error::{SqlError, code};

use super::Context;
use crate::operator_class::OperatorClass;
use crate::pg_catalog::{builtin, layout};
use crate::{ExtensionDescriptor, GroupMember, IndexMethod, MemberSlot, OperatorGroup};

impl Context {
    /// The installed extension that provides an operator class.
    pub fn extension_of_class(&self, class: &OperatorClass) -> Option<&ExtensionDescriptor> {
        self.catalog.extension(self.session.database_id, class.extension?).map(|found| &**found)
    }

    /// The operator classes of the installed extensions.
    pub fn extension_classes(&self) -> impl Iterator<Item = (&'static OperatorClass, &ExtensionDescriptor)> {
        OperatorClass::all().filter_map(|class| Some((class, self.extension_of_class(class)?)))
    }

    /// The name of an operator class, with its schema where the search path needs that.
    pub fn class_display_name(&self, class: &OperatorClass) -> String {
        let hidden =
            self.extension_of_class(class).filter(|extension| !self.searched_schemas().contains(&extension.schema_id));
        hidden.map_or_else(|| class.name.clone(), |extension| self.name_in_schema(extension.schema_id, &class.name))
    }

    /// The user-defined classes and families.
    pub fn operator_groups(&self) -> impl Iterator<Item = &OperatorGroup> {
        self.catalog.all(self.session.database_id)
    }

    /// The OID of the built-in or extension's class or family that a name means. It hides user-defined ones.
    pub fn built_in_operator_group(&self, is_class: bool, parts: &[String], method: IndexMethod) -> Option<u32> {
        let (name, qualifier) = parts.split_last()?;
        let is_in = |schema: Option<&str>| qualifier.last().is_none_or(|written| Some(written.as_str()) == schema);

        let table = layout::table("pg_catalog", OperatorGroup::kind(is_class).system_table)?;
        let mut rows = builtin::rows(table).iter().filter(|_| is_in(Some("pg_catalog")));
        if let Some(row) =
            rows.find(|row| row[1].as_i64() == Some(method.oid().into()) && row[2].as_str() == Some(name))
        {
            return row[0].as_i64()?.try_into().ok();
        }

        let mut provided = self.extension_classes().filter(|(_, own)| is_in(self.schema_name_of(own.schema_id)));
        provided.find(|(class, _)| class.method == method.oid() && class.name == *name).map(|(class, _)| class.id)
    }

    /// The user-defined class or family that a possibly qualified name means.
    ///
    /// # Errors
    /// 42704 or 3F000 if there is none, 42501 for a schema that the user may not use, and 0A000 if it is built in.
    pub fn find_operator_group(
        &self,
        is_class: bool,
        parts: &[String],
        method: IndexMethod,
    ) -> Result<&OperatorGroup, SqlError> {
        let (kind, written) = (OperatorGroup::kind(is_class).word, parts.join("."));
        if self.built_in_operator_group(is_class, parts, method).is_some() {
            return Err(SqlError::unsupported(format!("changing the built-in {kind} {written}")));
        }
        self.catalog.check_database_qualifier(self.session.database_id, parts)?;
        self.catalog.require_qualifier_usage(&self.session, parts)?;

        let schemas = match parts {
            [.., schema, _] => vec![schema.clone()],
            _ => self.catalog.usable_path(&self.session),
        };
        let ids = Vec::from_iter(schemas.iter().filter_map(|name| self.catalog.schema(self.session.database_id, name)));
        if let [.., schema, _] = parts
            && ids.is_empty()
            && schema != "pg_catalog"
        {
            return Err(SqlError::new(code::INVALID_SCHEMA_NAME, format!("schema \"{schema}\" does not exist")));
        }

        let name = parts.last().map_or("", String::as_str);
        ids.iter().find_map(|schema| self.catalog.operator_group_in(schema.id, is_class, name, method)).ok_or_else(
            || {
                let message = format!("{kind} \"{written}\" does not exist for access method \"{}\"", method.name());
                SqlError::new(code::UNDEFINED_OBJECT, message)
            },
        )
    }

    /// Whether the name of a class or family finds it without a schema.
    pub fn is_operator_group_visible(&self, group: &OperatorGroup) -> bool {
        let found = self.find_operator_group(group.class.is_some(), std::slice::from_ref(&group.name), group.method);
        found.is_ok_and(|found| found.id == group.id)
    }

    /// The member in this slot of a user-defined family, or of one of its classes.
    pub fn family_member(&self, family: u32, slot: MemberSlot) -> Option<&GroupMember> {
        let groups = self.operator_groups().filter(|group| group.family_id() == family);
        groups.flat_map(|group| &group.members).find(|member| member.slot == slot)
    }
}
