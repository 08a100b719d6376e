//! The properties of the source's database that a dump of its schema omits: locale, owner, privileges and settings.

use anyhow::Result;
use sql_upstream::{quote_identifier, quote_literal};

use super::Definition;
use super::roles::Roles;
use crate::server::Server;
use crate::session::Session;

/// The settings of `postgresql.conf` that change what an application sees. They become defaults of the new database.
/// The isolation level is copied even if it is PostgreSQL's default, because it is not Meridian's.
const SERVER_SETTINGS: &str = "
    SELECT name, value FROM (
        SELECT name, boot_val, CASE WHEN source IN ('default', 'environment variable', 'configuration file', 'command line')
            THEN reset_val
            ELSE coalesce((SELECT f.setting FROM pg_catalog.pg_file_settings f WHERE f.applied AND lower(f.name) = lower(s.name)), boot_val)
            END AS value
        FROM pg_catalog.pg_settings s
        WHERE name IN ('default_transaction_isolation', 'TimeZone', 'DateStyle', 'IntervalStyle', 'search_path',
            'default_text_search_config', 'bytea_output', 'extra_float_digits', 'standard_conforming_strings', 'xmloption',
            'xmlbinary', 'statement_timeout', 'lock_timeout', 'transaction_timeout', 'idle_session_timeout',
            'idle_in_transaction_session_timeout')) AS settings
    WHERE value <> boot_val OR name IN ('default_transaction_isolation', 'default_text_search_config')";

/// Each stored setting that applies in this database: its role, whether it is only for this database, and itself.
const STORED_SETTINGS: &str = "
    SELECT CASE WHEN setrole <> 0 THEN pg_get_userbyid(setrole) END, setdatabase <> 0, unnest(setconfig)
    FROM pg_db_role_setting WHERE setdatabase IN (0, (SELECT oid FROM pg_database WHERE datname = current_database()))
    ORDER BY setdatabase <> 0, setrole";

/// The settings whose values are lists of names.
const NAME_LISTS: [&str; 4] =
    ["search_path", "temp_tablespaces", "local_preload_libraries", "session_preload_libraries"];

/// How a database sorts and classifies text.
#[derive(PartialEq)]
pub(crate) struct Locale {
    collate: String,
    ctype: String,
    /// `c` for the C library, `i` for ICU, or `b` for PostgreSQL's own.
    provider: String,
    /// Unless the provider is the C library.
    name: String,
    rules: String,
}

impl Locale {
    pub async fn read(session: &mut Session) -> Result<Locale> {
        // The columns differ between versions.
        let query =
            "SELECT datcollate, datctype, datlocprovider, coalesce(fields ->> 'datlocale', fields ->> 'daticulocale'),
                fields ->> 'daticurules'
            FROM (SELECT *, to_jsonb(d) AS fields FROM pg_database d WHERE datname = current_database()) AS this";
        let [collate, ctype, provider, name, rules] = session.row(query).await?;
        Ok(Locale { collate, ctype, provider, name, rules })
    }

    /// Whether text sorts by a language's rules in the C library, which differ from ICU's.
    pub fn is_linguistic_libc(&self) -> bool {
        self.provider == "c" && !matches!(self.collate.split('.').next(), Some("C" | "POSIX"))
    }

    pub fn create_database(&self, database: &str) -> String {
        let [collate, ctype, name, rules] = self.literals();
        let provider = match self.provider.as_str() {
            "i" if self.rules.is_empty() => format!("LOCALE_PROVIDER icu ICU_LOCALE {name}"),
            "i" => format!("LOCALE_PROVIDER icu ICU_LOCALE {name} ICU_RULES {rules}"),
            // Meridian stores it as the C library's locale of that name.
            "b" => return format!("{} LOCALE {name}", create_prefix(database)),
            _ => String::new(),
        };
        format!("{} LC_COLLATE {collate} LC_CTYPE {ctype} {provider}", create_prefix(database))
    }

    /// Fails where [`Locale::create_database`] would, but can be rolled back.
    pub fn probe(&self) -> String {
        let [collate, ctype, name, rules] = self.literals();
        let libc = format!("lc_collate = {collate}, lc_ctype = {ctype}");
        let options = match self.provider.as_str() {
            "i" if self.rules.is_empty() => vec![libc, format!("provider = icu, locale = {name}")],
            "i" => vec![libc, format!("provider = icu, locale = {name}, rules = {rules}")],
            "b" => vec![format!("locale = {name}")],
            _ => vec![libc],
        };
        let probe =
            |options| format!("CREATE COLLATION meridian_probe.c ({options}); DROP COLLATION meridian_probe.c;");
        format!(
            "CREATE SCHEMA meridian_probe; {} DROP SCHEMA meridian_probe",
            String::from_iter(options.iter().map(probe))
        )
    }

    fn literals(&self) -> [String; 4] {
        [&self.collate, &self.ctype, &self.name, &self.rules].map(|text| quote_literal(text))
    }
}

impl std::fmt::Display for Locale {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.write_str(if self.provider == "c" { &self.collate } else { &self.name })
    }
}

pub(crate) async fn exists(session: &mut Session, database: &str) -> Result<bool> {
    session.exists(&format!("pg_database WHERE datname = {}", quote_literal(database))).await
}

/// The statements that give `database` the source's owner, privileges, connection limit and comment.
pub(crate) async fn properties(source: &mut Server, database: &str) -> Result<Definition> {
    let database = quote_identifier(database);
    let query = "SELECT pg_get_userbyid(datdba), datconnlimit, quote_nullable(shobj_description(oid, 'pg_database')), datacl IS NULL
        FROM pg_database WHERE datname = current_database()";
    let [owner, limit, comment, has_default_privileges] = source.session.row(query).await?;
    let owner = quote_identifier(&owner);
    let mut statements = format!(
        "ALTER DATABASE {database} OWNER TO {owner}; ALTER DATABASE {database} CONNECTION LIMIT {limit};
        COMMENT ON DATABASE {database} IS {comment};"
    );

    if has_default_privileges != "t" {
        statements += &format!("REVOKE ALL ON DATABASE {database} FROM PUBLIC, {owner};");
        let query = "SELECT privilege_type, CASE WHEN grantee <> 0 THEN pg_get_userbyid(grantee) END,
                CASE WHEN is_grantable THEN 'WITH GRANT OPTION' END
            FROM pg_database, aclexplode(datacl) WHERE datname = current_database()";
        for [privilege, grantee, option] in source.session.rows::<3>(query).await? {
            let grantee = if grantee.is_empty() { "PUBLIC".to_owned() } else { quote_identifier(&grantee) };
            statements += &format!("GRANT {privilege} ON DATABASE {database} TO {grantee} {option};");
        }
    }
    Ok(Definition::required("the database's owner and privileges".to_owned(), statements))
}

/// The statements that give sessions of `database` the source's defaults, from the weakest to the strongest.
pub(crate) async fn settings(
    source: &mut Server,
    database: &str,
    roles: &Roles,
    is_superuser: bool,
) -> Result<Vec<Definition>> {
    let database = quote_identifier(database);
    let whole_database = format!("DATABASE {database}");
    let mut definitions = Vec::new();
    if is_superuser {
        let mut session = Session::open_unchanged(&source.endpoint.address).await?;
        // The database's owner chooses its search path, so names are resolved without it. The rows are read with it.
        let query = format!(
            "BEGIN; SET ROLE NONE; SET search_path = ''; DECLARE settings CURSOR FOR {SERVER_SETTINGS};
            RESET search_path; FETCH ALL settings; COMMIT"
        );
        for [name, value] in session.rows::<2>(&query).await? {
            definitions.push(setting(&whole_database, &name, &value));
        }
    }

    for [role, is_for_database, stored] in source.session.rows::<3>(STORED_SETTINGS).await? {
        let Some((name, value)) = stored.split_once('=') else { continue };
        // A role that the cluster had already keeps its settings in other databases.
        let holder = match (role.is_empty(), is_for_database != "t" && roles.new.contains(&role)) {
            (true, _) => whole_database.clone(),
            (false, true) => format!("ROLE {}", quote_identifier(&role)),
            (false, false) => format!("ROLE {} IN DATABASE {database}", quote_identifier(&role)),
        };
        definitions.push(setting(&holder, name, value));
    }
    Ok(definitions)
}

/// An `ALTER … SET` for a `holder` such as `DATABASE shop`.
pub(crate) fn setting(holder: &str, name: &str, value: &str) -> Definition {
    let values = if NAME_LISTS.contains(&name) { split_names(value) } else { vec![value.to_owned()] };
    let values = Vec::from_iter(values.iter().map(|value| quote_literal(value))).join(", ");
    let quoted = Vec::from_iter(name.split('.').map(quote_identifier)).join(".");

    let statements = format!("ALTER {holder} SET {quoted} = {values}");
    let owner = holder.split(" IN DATABASE ").next().filter(|_| holder.starts_with("ROLE")).unwrap_or("the database");
    Definition { object: format!("the setting {name} of {owner}"), statements, is_optional: true }
}

fn create_prefix(database: &str) -> String {
    format!("CREATE DATABASE {} TEMPLATE template0 ENCODING 'UTF8'", quote_identifier(database))
}

/// Reads a list such as `"$user", Public` as the server does.
fn split_names(list: &str) -> Vec<String> {
    let mut names = Vec::new();
    let mut name = String::new();
    let mut is_quoted = false;
    let mut characters = list.chars().peekable();
    while let Some(character) = characters.next() {
        match character {
            '"' if is_quoted && characters.next_if_eq(&'"').is_some() => name.push('"'),
            '"' => is_quoted = !is_quoted,
            _ if is_quoted => name.push(character),
            ',' => names.push(std::mem::take(&mut name)),
            _ if character.is_whitespace() => {}
            _ => name.push(character.to_ascii_lowercase()),
        }
    }
    names.push(name);
    names
}

#[cfg(test)]
mod tests {
    #[test]
    fn a_search_path_becomes_a_list_of_literals() {
        let definition = super::setting("DATABASE d", "search_path", r#""$user", Public,"a ""b"", 'c'""#);
        assert_eq!(definition.statements, r#"ALTER DATABASE d SET "search_path" = '$user', 'public', 'a "b", ''c'''"#);
    }
}
