//! The source's roles, with their attributes, SCRAM verifiers and memberships.

use std::collections::BTreeSet;

use anyhow::Result;
use sql_upstream::{quote_identifier, quote_literal};

use super::Definition;
use crate::server::Server;

/// Each attribute's keyword, and its column in `pg_authid`.
const ATTRIBUTES: [(&str, &str); 7] = [
    ("SUPERUSER", "rolsuper"),
    ("INHERIT", "rolinherit"),
    ("CREATEROLE", "rolcreaterole"),
    ("CREATEDB", "rolcreatedb"),
    ("LOGIN", "rolcanlogin"),
    ("REPLICATION", "rolreplication"),
    ("BYPASSRLS", "rolbypassrls"),
];

/// The source's roles. Those that the target's cluster has already are left as they are.
pub(crate) struct Roles {
    pub new: BTreeSet<String>,
    pub existing: Vec<String>,
    pub definitions: Vec<Definition>,
}

impl Roles {
    /// Only a superuser reads the verifiers.
    pub async fn read(source: &mut Server, target: &mut Server, has_verifiers: bool) -> Result<Roles> {
        let known = BTreeSet::from_iter(target.session.column("SELECT rolname FROM pg_roles").await?);
        let attributes =
            ATTRIBUTES.map(|(word, column)| format!("CASE WHEN {column} THEN '{word}' ELSE 'NO{word}' END"));
        let query = format!(
            r"SELECT rolname, concat_ws(' ', {}, 'CONNECTION LIMIT ' || rolconnlimit,
                    'VALID UNTIL ' || quote_literal(rolvaliduntil),
                    CASE WHEN rolpassword LIKE 'SCRAM-SHA-256$%' THEN 'PASSWORD ' || quote_literal(rolpassword) END),
                shobj_description(oid, 'pg_authid')
            FROM {} WHERE rolname NOT LIKE 'pg\_%' ORDER BY rolname",
            attributes.join(", "),
            if has_verifiers { "pg_authid" } else { "pg_roles" }
        );

        let mut roles = Roles { new: BTreeSet::new(), existing: Vec::new(), definitions: Vec::new() };
        for [name, options, comment] in source.session.rows::<3>(&query).await? {
            if known.contains(&name) {
                roles.existing.push(name);
                continue;
            }
            let role = quote_identifier(&name);
            let mut statements = format!("CREATE ROLE {role} {options}");
            if !comment.is_empty() {
                statements += &format!("; COMMENT ON ROLE {role} IS {}", quote_literal(&comment));
            }
            roles.definitions.push(Definition::required(format!("ROLE {name}"), statements));
            roles.new.insert(name);
        }

        roles.add_memberships(source).await?;
        Ok(roles)
    }

    /// The grants of several grantors become one.
    async fn add_memberships(&mut self, source: &mut Server) -> Result<()> {
        let options = match source.version {
            ..16 => "CASE WHEN bool_or(admin_option) THEN 'WITH ADMIN OPTION' END",
            16.. => {
                "'WITH ADMIN ' || bool_or(admin_option) || ', INHERIT ' || bool_or(inherit_option) || ', SET ' || bool_or(set_option)"
            }
        };
        let query = format!(
            "SELECT pg_get_userbyid(roleid), pg_get_userbyid(member), {options} FROM pg_auth_members GROUP BY 1, 2 ORDER BY 1, 2"
        );

        for [role, member, options] in source.session.rows::<3>(&query).await? {
            if self.new.contains(&role) || self.new.contains(&member) {
                let statement = format!("GRANT {} TO {} {options}", quote_identifier(&role), quote_identifier(&member));
                self.definitions.push(Definition::required(format!("the membership of {member} in {role}"), statement));
            }
        }
        Ok(())
    }
}
