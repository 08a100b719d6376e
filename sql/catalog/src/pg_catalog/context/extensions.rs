//! The types, functions and operators of the extensions in the session's database, and their names there.

use sql_types::PgType;
use sql_types::identifiers::qualified_name;

use super::{Context, built_in_type_name, quote_identifier};
use crate::{Extension, ExtensionDescriptor, ExtensionMember};

impl Context {
    /// The functions and operators of the installed extensions.
    pub fn extension_members(&self) -> impl Iterator<Item = (&ExtensionDescriptor, ExtensionMember)> {
        self.extensions().flat_map(|installed| {
            let members = Extension::named(&installed.name).map(Extension::members).unwrap_or_default();
            std::iter::repeat(&**installed).zip(members)
        })
    }

    /// The function of an installed extension that has this signature.
    pub fn extension_function(&self, name: &str, args: &[PgType]) -> Option<(&ExtensionDescriptor, ExtensionMember)> {
        self.extension_members()
            .find(|(_, member)| member.name == name && member.function.is_some_and(|function| function.args == args))
    }

    /// The argument types of an extension's function or operator, with this separator.
    pub fn member_arguments(&self, oid: u32, separator: &str) -> Option<String> {
        Some(Vec::from_iter(self.member(oid)?.1.args.iter().map(|ty| self.name_of_type_oid(*ty))).join(separator))
    }

    /// The result type of an extension's function, as RETURNS declares it.
    pub fn member_result(&self, oid: u32) -> Option<String> {
        let (_, member) = self.member(oid)?;
        let prefix = if member.function.is_some_and(|function| function.returns_set) { "SETOF " } else { "" };
        Some(format!("{prefix}{}", self.name_of_type_oid(member.result)))
    }

    pub(in crate::pg_catalog) fn is_member_visible(&self, oid: u32) -> Option<bool> {
        Some(self.function_schemas().contains(&self.member(oid)?.0.schema_id))
    }

    pub(super) fn member_name(&self, oid: u32) -> Option<String> {
        let (extension, member) = self.member(oid)?;
        let name = if member.operator_of.is_some() { member.name.to_owned() } else { quote_identifier(member.name) };
        if self.is_member_visible(oid)? {
            return Some(name);
        }
        Some(format!("{}.{name}", quote_identifier(self.schema_name_of(extension.schema_id)?)))
    }

    pub(super) fn member_signature(&self, oid: u32) -> Option<String> {
        Some(format!("{}({})", self.member_name(oid)?, self.member_arguments(oid, ",")?))
    }

    /// The OID of the only function with a possibly qualified name, and with these argument types if they are given.
    pub(super) fn find_member(&self, written: &str, args: Option<&[u32]>) -> Option<u32> {
        let parts = qualified_name(written).ok()?;
        let schemas = match &parts[..] {
            [.., schema, _] => vec![self.schema_id_of(schema)?],
            _ => self.function_schemas(),
        };

        let name = parts.last()?;
        let named = self.extension_members().filter(|(extension, member)| {
            schemas.contains(&extension.schema_id)
                && member.name == name.as_str()
                && args.is_none_or(|args| member.args == args)
        });

        // Overloads for a later type must not make a name ambiguous that an earlier release resolved.
        let is_later = |oid: &u32| PgType::from_oid(*oid).is_some_and(PgType::needs_version_6);
        let (later, original): (Vec<_>, Vec<_>) = named.partition(|(_, member)| member.args.iter().any(is_later));
        match (&original[..], &later[..]) {
            ([(_, only)], _) | ([], [(_, only)]) => Some(only.oid),
            _ => None,
        }
    }

    /// The schema of an extension's type.
    pub(super) fn extension_type_schema(&self, ty: PgType) -> Option<u32> {
        Some(self.catalog.extension_of_type(self.session.database_id, ty)?.schema_id)
    }

    /// The schema of an extension's type, unless its unqualified name finds it.
    pub(in crate::pg_catalog) fn extension_type_qualifier(&self, ty: PgType) -> Option<&str> {
        let schema_id = self.extension_type_schema(ty)?;
        let scalar = ty.element().unwrap_or(ty);
        self.schema_name_of(schema_id).filter(|_| self.find_type(scalar.typname()) != Some(scalar))
    }

    fn member(&self, oid: u32) -> Option<(&ExtensionDescriptor, ExtensionMember)> {
        self.extension_members().find(|(_, member)| member.oid == oid)
    }

    fn name_of_type_oid(&self, oid: u32) -> String {
        match PgType::from_oid(oid) {
            Some(ty) => self.type_name(ty, -1),
            None => built_in_type_name(oid).unwrap_or_default().to_owned(),
        }
    }
}
