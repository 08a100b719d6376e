//! Who may set the limits of roles, and the rules that keep CREATEROLE from escaping them.

use std::sync::Arc;

use kv_types::version::Feature;
use sql_catalog::{Author, Catalog, RoleDescriptor};
use sql_context::SessionBase;
use sql_context::share::{SHARED_WITH, is_role_limit};
use sql_error::{SqlError, code};

use crate::context::Ddl;

/// Older nodes would not enforce a limit, and would let its role change it.
const ROLE_LIMITS: Feature = Feature::v6("a limit for a role");

/// The current role, unless it is a superuser.
pub(crate) fn author(ddl: &Ddl<'_>) -> Option<Author> {
    (!ddl.roles().is_superuser).then(|| Author {
        role: ddl.host.settings().user().id,
        shares: ddl.node.resources.shares.clone(),
        memory: ddl.running(Arc::from([])).memory,
    })
}

/// Checks ALTER ROLE or ALTER DATABASE … SET of a parameter.
pub(crate) fn check_scope(ddl: &Ddl<'_>, name: &str, has_role: bool, has_database: bool) -> Result<(), SqlError> {
    if !is_role_limit(name) {
        return Ok(());
    }
    ddl.roles().require_superuser("change the limits of a role")?;
    if has_database || (name == SHARED_WITH && !has_role) {
        let scope = if has_database { "one database" } else { "all roles" };
        return Err(SqlError::unsupported(format!("setting {name} for {scope}")));
    }
    ddl.node.cluster.require(ROLE_LIMITS)
}

/// A misspelled limit is a valid custom setting, which limits nothing.
pub(crate) fn warn_if_unknown(ddl: &mut Ddl<'_>, name: &str) {
    if name.starts_with("role_limit") && !is_role_limit(name) {
        ddl.warning(SqlError::new("01000", format!("\"{name}\" is not a role limit, so it limits nothing")));
    }
}

/// Checks a role that is about to be written. The roles that a limited role creates share its limits.
pub(crate) fn check_write(ddl: &Ddl<'_>, new: &mut RoleDescriptor) -> Result<(), SqlError> {
    let catalog = ddl.catalog();
    let limited = limited_payer(&catalog, ddl.host.settings()).filter(|_| !ddl.roles().is_superuser);
    let Some(old) = catalog.role(new.id) else {
        new.settings.extend(limited.map(|payer| (0, SHARED_WITH.to_owned(), payer.name.clone())));
        return Ok(());
    };

    if !old.limits().eq(new.limits()) {
        ddl.roles().require_superuser("change the limits of a role")?;
    }
    if old.name != new.name {
        check_unshared(&catalog, old.id)?;
    }
    if let Some(name) = new.shared_with().filter(|name| old.shared_with() != Some(*name)) {
        check_unshared(&catalog, old.id)?;
        let other = catalog.role_named(name)?;
        if other.is_superuser || other.id == new.id || other.shared_with().is_some() {
            let message = format!("{SHARED_WITH} must name another ordinary role that has its own share");
            return Err(SqlError::new(code::INVALID_PARAMETER_VALUE, message));
        }
    }

    let Some(payer) = limited else { return Ok(()) };
    let is_outside = catalog.payer_of(old.id).is_none_or(|own| own.id != payer.id);
    let changes_login = (&old.name, &old.password, old.can_log_in) != (&new.name, &new.password, new.can_log_in);
    if (is_outside && changes_login) || (old.id == payer.id && old.connection_limit != new.connection_limit) {
        let detail = format!("The change could circumvent the limits of role \"{}\".", payer.name);
        return Err(SqlError::denied("permission denied to alter role").detail(detail));
    }
    Ok(())
}

/// Fails with 2BP01 if an object is a role whose limits others share. They refer to it by name.
pub(crate) fn check_unshared(catalog: &Catalog, id: u32) -> Result<(), SqlError> {
    let Some(role) = catalog.role(id) else { return Ok(()) };
    let Some(other) = catalog.roles().find(|other| other.shared_with() == Some(role.name.as_str())) else {
        return Ok(());
    };
    let message = format!("role \"{}\" shares the limits of role \"{}\"", other.name, role.name);
    Err(SqlError::new(code::DEPENDENT_OBJECTS_STILL_EXIST, message).hint(format!("Reset its {SHARED_WITH} first.")))
}

/// The payer of the first of a session's roles for which a limit is set.
fn limited_payer<'c>(catalog: &'c Catalog, session: &SessionBase) -> Option<&'c Arc<RoleDescriptor>> {
    let users = [&session.users.authenticated, &session.users.session, session.user()];
    let mut roles = users.into_iter().filter_map(|user| catalog.role(user.id));
    catalog.payer_of(roles.find(|role| !role.is_superuser && role.limits().next().is_some())?.id)
}
