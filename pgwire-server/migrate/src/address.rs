//! Connection strings: for this command, for `pg_dump`, and for the other server's subscription.

use std::fmt::{self, Display};

use anyhow::{Context, Result, ensure};
use sql_upstream::{ConnectionInfo, Keywords, parse_keywords};

/// libpq's variables that apply to both servers. Hosts and databases differ, so they must be in the URLs.
const VARIABLES: [(&str, &str); 7] = [
    ("user", "PGUSER"),
    ("password", "PGPASSWORD"),
    ("sslmode", "PGSSLMODE"),
    ("sslrootcert", "PGSSLROOTCERT"),
    ("sslcert", "PGSSLCERT"),
    ("sslkey", "PGSSLKEY"),
    ("connect_timeout", "PGCONNECT_TIMEOUT"),
];
/// The keywords that an advertised address inherits. File names would mean nothing on the other machine.
const INHERITED: [&str; 4] = ["user", "password", "dbname", "sslmode"];

/// A database and its credentials. It is displayed without them, and has no `Debug`.
#[derive(Clone)]
pub(crate) struct Address(Keywords);

impl Address {
    /// Parses the value of a flag, and completes it from the environment.
    pub fn parse(flag: &str, text: &str, default_port: &str) -> Result<Address> {
        let variables = VARIABLES.iter().filter_map(|(keyword, name)| Some((*keyword, std::env::var(name).ok()?)));
        let defaults = [("user", "postgres".to_owned()), ("connect_timeout", "10".to_owned())];
        Address::with_defaults(flag, text, default_port, variables.chain(defaults))
    }

    /// The address at which the other server reaches this database.
    pub fn advertised(&self, flag: &str, text: Option<&str>, default_port: &str) -> Result<Address> {
        let Some(text) = text else { return Ok(self.clone()) };
        let inherited = INHERITED.iter().filter_map(|keyword| Some((*keyword, self.0.get(*keyword)?.clone())));
        Address::with_defaults(flag, text, default_port, inherited)
    }

    /// Another database of the same server.
    pub fn with_database(&self, database: &str) -> Address {
        let mut other = self.clone();
        other.0.insert("dbname".to_owned(), database.to_owned());
        other
    }

    pub fn database(&self) -> &str {
        self.get("dbname")
    }

    pub fn user(&self) -> &str {
        self.get("user")
    }

    pub fn password(&self) -> Option<&str> {
        self.0.get("password").map(String::as_str)
    }

    /// The connection string, with the password.
    pub fn secret_string(&self) -> String {
        self.string(|_| true)
    }

    /// The connection string for a command line, which other users can read.
    pub fn public_string(&self) -> String {
        self.string(|keyword| keyword != "password")
    }

    fn with_defaults<'a>(
        flag: &str,
        text: &str,
        default_port: &str,
        defaults: impl Iterator<Item = (&'a str, String)>,
    ) -> Result<Address> {
        let invalid = || format!("invalid {flag}");
        let mut keywords = parse_keywords(text).with_context(invalid)?;
        keywords.retain(|_, value| !value.is_empty());
        for (keyword, value) in defaults.filter(|(_, value)| !value.is_empty()) {
            keywords.entry(keyword.to_owned()).or_insert(value);
        }

        // Each host of a list may omit its port.
        let ports = keywords.remove("port").unwrap_or_default();
        let ports = Vec::from_iter(ports.split(',').map(|port| if port.is_empty() { default_port } else { port }));
        keywords.insert("port".to_owned(), ports.join(","));

        let mut address = Address(keywords);
        ensure!(!address.get("host").is_empty(), "{flag} must name a host");
        ensure!(!address.database().is_empty(), "{flag} must name a database");
        // A fenced database is read-only, and this command must still reach it.
        if address.get("target_session_attrs") == "read-write" {
            address.0.insert("target_session_attrs".to_owned(), "primary".to_owned());
        }

        ConnectionInfo::parse(&address.secret_string()).with_context(invalid)?;
        Ok(address)
    }

    fn get(&self, keyword: &str) -> &str {
        self.0.get(keyword).map_or("", String::as_str)
    }

    fn string(&self, includes: impl Fn(&str) -> bool) -> String {
        let pair = |(keyword, value): (&String, &String)| {
            format!("{keyword}='{}'", value.replace('\\', "\\\\").replace('\'', "\\'"))
        };
        Vec::from_iter(self.0.iter().filter(|(keyword, _)| includes(keyword)).map(pair)).join(" ")
    }
}

impl Display for Address {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let servers = self.get("host").split(',').zip(self.get("port").split(',').cycle());
        let servers = Vec::from_iter(servers.map(|(host, port)| format!("{host}:{port}")));
        write!(formatter, "{}/{}", servers.join(","), self.database())
    }
}
