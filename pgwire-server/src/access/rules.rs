//! The rules of host-based authentication, written as in PostgreSQL's `pg_hba.conf`.
//!
//! ```text
//!   # {host | hostssl | hostnossl}  databases  users      address      method
//!   hostssl                         all        +admins    10.0.0.0/8   cert
//!   hostssl                         shop,wiki  all        all          scram-sha-256
//! ```
//!
//! The first line that fits decides; a client that none fits is refused. What PostgreSQL has besides is refused when the file is read.

use std::net::IpAddr;

use anyhow::{Context, Result, bail, ensure};

/// All of them, in order.
#[derive(Debug)]
pub struct Rules(Vec<Rule>);

#[derive(Debug)]
struct Rule {
    /// Whether it is for connections with TLS, or for those without; none for both.
    is_encrypted: Option<bool>,
    databases: Vec<String>,
    users: Vec<String>,
    /// A network and the length of its prefix; none for all.
    network: Option<(IpAddr, u32)>,
    method: Method,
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
    /// Reads the text of a file.
    ///
    /// # Errors
    /// For the first line that is not understood, with its number.
    pub fn parse(text: &str) -> Result<Rules> {
        let lines =
            (1..).zip(text.lines()).map(|(number, line)| (number, line.split('#').next().unwrap_or_default().trim()));
        let rules = lines
            .filter(|(_, line)| !line.is_empty())
            .map(|(number, line)| Rule::parse(line).with_context(|| format!("line {number}")));
        rules.collect::<Result<_>>().map(Rules)
    }

    /// The method of the first rule that fits. `is_member` says whether the visitor's user is a member of a role.
    pub fn method(&self, visitor: Visitor<'_>, is_member: impl Fn(&str) -> bool) -> Option<Method> {
        let is_database = |name: &String| match &**name {
            "all" => true,
            "sameuser" => visitor.database == visitor.user,
            "samerole" => is_member(visitor.database),
            name => name == visitor.database,
        };
        let is_user = |name: &String| name.strip_prefix('+').map_or(name == "all" || name == visitor.user, &is_member);
        let fits = |rule: &&Rule| {
            rule.is_encrypted.is_none_or(|wanted| wanted == visitor.is_encrypted)
                && rule.network.is_none_or(|network| is_within(visitor.address.to_canonical(), network))
                && rule.databases.iter().any(is_database)
                && rule.users.iter().any(is_user)
        };
        self.0.iter().find(fits).map(|rule| rule.method)
    }
}

impl Rule {
    fn parse(line: &str) -> Result<Rule> {
        ensure!(!line.contains(['"', '@']), "quotes and included files are not supported");
        let [kind, databases, users, address, method] = line.split_whitespace().collect::<Vec<_>>()[..] else {
            bail!("expected five fields: type, databases, users, address and method");
        };
        let is_encrypted = match kind {
            "host" => None,
            "hostssl" | "hostnossl" => Some(kind == "hostssl"),
            other => bail!("the type `{other}` is not supported: use host, hostssl or hostnossl"),
        };
        let method = match method {
            "trust" => Method::Trust,
            "reject" => Method::Reject,
            "password" => Method::Password,
            "scram-sha-256" | "md5" => Method::Scram,
            "cert" => Method::Certificate,
            "cert-password" => Method::CertificateOrScram,
            other => bail!(
                "the method `{other}` is not supported: use trust, reject, password, scram-sha-256, cert or cert-password"
            ),
        };
        let network = (address != "all").then(|| {
            network_of(address)
                .with_context(|| format!("`{address}` is neither `all` nor a network such as 10.0.0.0/8"))
        });
        let [databases, users] = [databases, users].map(|list| list.split(',').map(str::to_owned).collect());
        Ok(Rule { is_encrypted, databases, users, network: network.transpose()?, method })
    }
}

fn network_of(text: &str) -> Option<(IpAddr, u32)> {
    let (address, bits) = text.split_once('/')?;
    Some((address.parse().ok()?, bits.parse().ok()?))
        .filter(|(address, bits): &(IpAddr, u32)| *bits <= if address.is_ipv4() { 32 } else { 128 })
}

fn is_within(address: IpAddr, (network, bits): (IpAddr, u32)) -> bool {
    match (address, network) {
        (IpAddr::V4(one), IpAddr::V4(other)) => (one.to_bits() ^ other.to_bits()).leading_zeros() >= bits,
        (IpAddr::V6(one), IpAddr::V6(other)) => (one.to_bits() ^ other.to_bits()).leading_zeros() >= bits,
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_rule_that_fits_decides() {
        let text = "# Nobody else.\nhost all eve all reject\nhostssl all +admins 10.1.0.0/16 cert\nhostnossl sameuser,shop all ::1/128 md5 # old\n";
        let rules = Rules::parse(text).unwrap();
        let method = |address: &str, is_encrypted, database, user| {
            rules.method(Visitor { address: address.parse().unwrap(), is_encrypted, database, user }, |role| {
                role == "admins" && user != "bob"
            })
        };
        assert_eq!(method("10.1.2.3", true, "shop", "eve"), Some(Method::Reject));
        assert_eq!(method("::ffff:10.1.2.3", true, "shop", "ann"), Some(Method::Certificate));
        assert_eq!(method("::1", false, "bob", "bob"), Some(Method::Scram));
        assert_eq!(method("10.0.2.3", true, "shop", "ann"), None);
        assert_eq!(method("10.1.2.3", false, "shop", "ann"), None);
        assert_eq!(method("10.1.2.3", true, "shop", "bob"), None);
        assert_eq!(method("::1", false, "wiki", "bob"), None);
    }

    #[test]
    fn what_is_not_understood_is_refused() {
        for line in [
            "local all all peer",
            "host all all all ldap",
            "host all all ::1/129 trust",
            "host all all example.org trust",
            "host all all all cert map=a",
        ] {
            assert_eq!(Rules::parse(&format!("\n{line}")).unwrap_err().to_string(), "line 2");
        }
    }
}
