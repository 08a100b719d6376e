//! The rules of host-based authentication, written as in PostgreSQL's `pg_hba.conf`.
//!
//! ```text
//!   # {host | hostssl | hostnossl}  databases  users      address      method
//!   hostssl                         all        +admins    10.0.0.0/8   cert
//!   hostssl                         shop,wiki  all        all          scram-sha-256
//! ```
//!
//! The first line that fits decides; a client that none fits is refused. Lines for Unix sockets or GSSAPI
//! encryption fit no client. Anything else that we cannot honour is an error when the file is read.

mod network;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::path::Path;
use std::sync::Arc;

use anyhow::{Context, Result, bail, ensure};
use sql::AccessRule;

use network::Network;

use super::oidc::{self, Issuer};
use super::syntax::{self, Field, Token};

/// All of them, in order.
#[derive(Debug)]
pub struct Rules(Vec<Rule>);

#[derive(Debug)]
struct Rule {
    /// Whether it is for connections with TLS, or for those without; none for both.
    is_encrypted: Option<bool>,
    databases: Field,
    users: Field,
    network: Network,
    requirement: Requirement,
    listed: AccessRule,
}

/// What a rule demands of a client.
#[derive(Clone, Debug)]
pub struct Requirement {
    /// The authentication method.
    pub method: Method,
    /// The option `clientcert`, which applies in addition.
    pub certificate: Option<ClientCertificate>,
    /// Set for the methods that take a token.
    pub(crate) issuer: Option<Arc<Issuer>>,
}

/// The values of the option `clientcert`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ClientCertificate {
    /// Any certificate from the CA.
    VerifyCa,
    /// One for the client's user.
    VerifyFull,
}

/// How a client shows who it is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Method {
    /// It need not.
    Trust,
    /// It cannot.
    Reject,
    /// It sends its password.
    Password,
    /// It proves that it knows its password, by SCRAM-SHA-256. `md5` means this too, as it does in PostgreSQL for such passwords.
    Scram,
    /// It has a certificate for its user.
    Certificate,
    /// By that if it has one, else by SCRAM: CockroachDB's `cert-password`.
    CertificateOrScram,
    /// It sends a token in place of a password.
    Jwt,
    /// It sends a token by SASL OAUTHBEARER, as to PostgreSQL 18.
    OAuth,
}

/// Who wants to come in.
#[derive(Clone, Copy, Debug)]
pub struct Visitor<'a> {
    /// Where from.
    pub address: IpAddr,
    /// Over TLS.
    pub is_encrypted: bool,
    /// To which database.
    pub database: &'a str,
    /// As whom.
    pub user: &'a str,
}

impl Rules {
    /// Reads a file. An error names the file, the line and the cause.
    pub(super) fn read(path: &Path) -> Result<Rules> {
        syntax::read(path)
            .and_then(|text| Rules::parse(&text, path))
            .with_context(|| format!("--hba-file {}", path.display()))
    }

    /// Parses the text of the file at `path`.
    pub(super) fn parse(text: &str, path: &Path) -> Result<Rules> {
        let mut rules = Vec::new();
        for (line, fields) in syntax::lines(text, path, 0)? {
            match Rule::parse(fields, path, line).with_context(|| format!("line {line}"))? {
                Some(rule) => rules.push(rule),
                None => tracing::info!(line, "a local or hostgssenc rule in --hba-file matches no client"),
            }
        }
        Ok(Rules(rules))
    }

    /// The rows of `pg_hba_file_rules`.
    pub(crate) fn listed(&self) -> Arc<[AccessRule]> {
        self.0.iter().map(|rule| rule.listed.clone()).collect()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// What the first rule that fits demands. `is_member` says whether the visitor's user is a member of a role.
    pub fn requirement(&self, visitor: Visitor<'_>, is_member: impl Fn(&str) -> bool) -> Option<Requirement> {
        let is_database = |name: &Token| match name.keyword() {
            Some("all") => true,
            Some("sameuser") => visitor.database == visitor.user,
            Some("samerole" | "samegroup") => is_member(visitor.database),
            // Stands for physical replication connections, which are refused.
            Some("replication") => false,
            _ => name.text == visitor.database,
        };
        let is_user = |name: &Token| match name.keyword() {
            Some("all") => true,
            Some(word) if word.starts_with('+') => is_member(&word[1..]),
            _ => name.text == visitor.user,
        };
        let fits = |rule: &&Rule| {
            rule.is_encrypted.is_none_or(|wanted| wanted == visitor.is_encrypted)
                && rule.network.contains(visitor.address)
                && rule.databases.iter().any(is_database)
                && rule.users.iter().any(is_user)
        };
        self.0.iter().find(fits).map(|rule| rule.requirement.clone())
    }
}

/// The fields of a line that have not been read yet.
struct Fields(std::vec::IntoIter<Field>);

impl Fields {
    fn list(&mut self, what: &str) -> Result<Field> {
        self.0.next().with_context(|| format!("the line ends before the {what}"))
    }

    fn single(&mut self, what: &str) -> Result<String> {
        let mut list = self.list(what)?;
        ensure!(list.len() == 1, "expected one {what}, found a comma-separated list");
        Ok(list.remove(0).text)
    }
}

impl Rule {
    /// `None` for a kind of connection that the node does not offer.
    fn parse(fields: Vec<Field>, path: &Path, line: usize) -> Result<Option<Rule>> {
        let mut fields = Fields(fields.into_iter());
        let kind = fields.single("connection type")?;
        let is_encrypted = match kind.as_str() {
            "host" | "hostnogssenc" => None,
            "hostssl" | "hostnossl" => Some(kind == "hostssl"),
            "local" | "hostgssenc" => return Ok(None),
            other => bail!("invalid connection type {other:?}: use host, hostssl or hostnossl"),
        };

        let databases = fields.list("database")?;
        let users = fields.list("user")?;
        let address = fields.single("address")?;
        let network = Network::parse(&address, || fields.single("netmask"))?;
        let method = fields.single("authentication method")?;

        let texts = |field: &Field| Vec::from_iter(field.iter().map(|token| token.text.clone()));
        let listed = AccessRule {
            source: path.file_name().map(|_| (path.display().to_string(), line)),
            kind: kind.clone(),
            databases: texts(&databases),
            users: texts(&users),
            address: address.split('/').next().unwrap_or_default().to_owned(),
            netmask: network.netmask().map(|mask| mask.to_string()),
            method: method.clone(),
            options: fields.0.as_slice().iter().flat_map(texts).collect(),
        };

        let requirement = Requirement::parse(Method::parse(&method)?, fields, path.parent().unwrap_or(path))?;
        ensure!(requirement.certificate.is_none() || kind == "hostssl", "clientcert can only be set on hostssl lines");
        Ok(Some(Rule { is_encrypted, databases, users, network, requirement, listed }))
    }
}

impl Requirement {
    fn parse(method: Method, options: Fields, directory: &Path) -> Result<Requirement> {
        let takes_token = matches!(method, Method::Jwt | Method::OAuth);
        let mut certificate = None;
        let mut of_issuer = BTreeMap::new();

        for Token { text, .. } in options.0.flatten() {
            match text.split_once('=') {
                Some(("clientcert", "verify-ca")) => certificate = Some(ClientCertificate::VerifyCa),
                Some(("clientcert", "verify-full")) => certificate = Some(ClientCertificate::VerifyFull),
                Some((name, value)) if takes_token && oidc::OPTIONS.contains(&name) => {
                    ensure!(!value.is_empty() || name == "scope", "the option {name} is empty");
                    let previous = of_issuer.insert(name.to_owned(), value.to_owned());
                    ensure!(previous.is_none(), "the option {name} is set twice");
                }
                _ => bail!(
                    "option {text:?} is not supported: use clientcert=verify-ca, clientcert=verify-full or, for tokens, {}",
                    oidc::OPTIONS.join(", ")
                ),
            }
        }

        let issuer = if takes_token { Some(Arc::new(Issuer::new(&of_issuer, directory)?)) } else { None };
        Ok(Requirement { method, certificate, issuer })
    }
}

impl Method {
    fn parse(name: &str) -> Result<Method> {
        Ok(match name {
            "trust" => Method::Trust,
            "reject" => Method::Reject,
            "password" => Method::Password,
            "scram-sha-256" | "md5" => Method::Scram,
            "cert" => Method::Certificate,
            "cert-password" => Method::CertificateOrScram,
            "jwt" => Method::Jwt,
            "oauth" => Method::OAuth,
            other => bail!(
                "method {other:?} is not supported: use trust, reject, password, scram-sha-256, cert, cert-password, jwt or oauth"
            ),
        })
    }
}
