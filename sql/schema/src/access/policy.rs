//! CREATE POLICY and ALTER POLICY.

use sql_bind::{Binder, Clause, find_relation, name_parts, normalize};
use sql_catalog::{Command, PUBLIC, PolicyDescriptor};
use sql_error::{SqlError, code};
use sql_parser::PolicyClauses;

use crate::context::{CommandTag, Ddl, done};
use crate::definitions::functions;
use crate::objects::ownership::grantees;
use crate::objects::temporary::reads_temporary;
use crate::tables::trigger::{check_is_table, no_such_part, part_exists};

pub(crate) async fn put_policy(ddl: &mut Ddl<'_>, clauses: &PolicyClauses) -> Result<CommandTag, SqlError> {
    let (name, parts) = (normalize(&clauses.name), name_parts(&clauses.table)?);
    let found = ddl.find_to_change(|catalog, view| find_relation(catalog, view, &parts)).await?;
    check_is_table(&found)?;
    let (table, context) = (ddl.table_to_change_by_id(found.id).await?, ddl.context());
    let mut descriptor = table.descriptor().clone();
    let policies = &mut descriptor.row_security.policies;

    let old = policies.extract_if(.., |policy| policy.name == name).next();
    let mut policy = match (old, clauses.is_new) {
        (Some(policy), false) => policy,
        (None, false) => return Err(no_such_part(false, &name, &table)),
        (Some(_), true) => return Err(part_exists(false, &name, &table)),
        (None, true) => PolicyDescriptor {
            id: ddl.node.manager.allocate_id().await?,
            name,
            command: clauses.command.and_then(Command::named),
            is_permissive: clauses.is_permissive,
            roles: vec![PUBLIC],
            using: None,
            check: None,
        },
    };

    match policy.command {
        Some(Command::Select | Command::Delete) if clauses.check.is_some() => {
            return Err(SqlError::syntax("WITH CHECK cannot be applied to SELECT or DELETE"));
        }
        Some(Command::Insert) if clauses.using.is_some() => {
            return Err(SqlError::syntax("only WITH CHECK expression allowed for INSERT"));
        }
        _ => {}
    }

    if let Some(roles) = &clauses.roles {
        policy.roles = grantees(ddl, roles)?;
        if policy.roles.len() > 1 && policy.roles.contains(&PUBLIC) {
            ddl.warning(SqlError::new(code::INVALID_PARAMETER_VALUE, "ignoring specified roles other than PUBLIC"));
            policy.roles = vec![PUBLIC];
        }
    }

    for (stored, text) in [(&mut policy.using, &clauses.using), (&mut policy.check, &clauses.check)] {
        if let Some(text) = text {
            let clause = Clause::Row("POLICY");
            *stored = Some(Binder::resolve_condition(functions(&context), &table, text, &[&table.name], clause)?);
        }
    }

    if !context.catalog.is_temporary(table.schema_id)
        && policy.expressions().any(|condition| reads_temporary(&context.catalog, condition))
    {
        return Err(SqlError::unsupported("a policy of a permanent table that reads a temporary one"));
    }

    policies.push(policy);
    policies.sort_by(|one, other| one.name.cmp(&other.name));
    ddl.put_table(descriptor).await.and(done(if clauses.is_new { "CREATE POLICY" } else { "ALTER POLICY" }))
}
