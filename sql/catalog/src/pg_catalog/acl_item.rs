//! The text format of `aclitem`.

use super::Context;
use crate::{AclItem, Catalog, PUBLIC, Privileges};

/// An `aclitem` in text: `grantee=letters/grantor`.
pub fn acl_text(context: &Context, grantee: u32, letters: &str, grantor: u32) -> String {
    let name = |id: u32| match context.catalog.role(id) {
        Some(role) if role.name.chars().all(|next| next == '_' || next.is_ascii_alphanumeric()) => role.name.clone(),
        Some(role) => format!("\"{}\"", role.name.replace('"', "\"\"")),
        None if id == PUBLIC => String::new(),
        None => id.to_string(),
    };
    format!("{}={letters}/{}", name(grantee), name(grantor))
}

/// The inverse; `None` for a text that is none.
pub fn acl_item_in(catalog: &Catalog, text: &str) -> Option<AclItem> {
    let mut is_quoted = false;
    let mut parts = text.split(|next| {
        is_quoted ^= next == '"';
        !is_quoted && matches!(next, '=' | '/')
    });
    let role = |name: &str| match name.strip_prefix('"').and_then(|name| name.strip_suffix('"')) {
        Some(quoted) => catalog.role_named(&quoted.replace("\"\"", "\"")).ok().map(|role| role.id),
        None if name.is_empty() => Some(PUBLIC),
        None => catalog.role_named(name).ok().map(|role| role.id).or_else(|| name.parse().ok()),
    };
    let (grantee, letters, grantor) = (role(parts.next()?)?, parts.next()?, role(parts.next()?)?);
    let starred: String =
        letters.chars().zip(letters.chars().skip(1)).filter(|pair| pair.1 == '*').map(|pair| pair.0).collect();
    Some(AclItem {
        grantee,
        grantor,
        privileges: Privileges::of_letters(letters),
        grantable: Privileges::of_letters(&starred),
    })
}
