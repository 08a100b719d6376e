//! Who comes in, and how they show who they are.
//!
//! ```text
//!   TLS, if the client asks ─▶ the first rule that fits its address, database and user ─▶ certificate | password | token | trust | reject
//! ```
//!
//! Knows nothing of the protocol's messages, nor of what a role may do once it is in.

pub mod certificates;
mod oidc;
mod rules;
mod syntax;
mod throttle;

use std::path::{Path, PathBuf};
use std::sync::Arc;

use anyhow::{Context, Result, ensure};
use parking_lot::Mutex;
use raft_groups::network::{NodeTls, ReloadableTls};
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;
use tokio_rustls::TlsAcceptor;
use x509_certificate::{DigestAlgorithm, X509Certificate};

pub(crate) use oidc::Issuer;
pub use rules::{ClientCertificate, Method, Requirement, Rules, Visitor};
use throttle::Throttle;

/// A node's certificates and authentication rules, which can be reloaded from their files.
pub struct Access {
    certificates: Option<Certificates>,
    hba_file: Option<PathBuf>,
    rules: Mutex<Arc<Rules>>,
    /// What the salts of roles without a password follow from. A reload keeps it, so that they stay as stable as real ones.
    pub secret: Vec<u8>,
    /// Shared by the SQL port and the console.
    pub(crate) throttle: Throttle,
    /// Notified after each reload.
    pub(crate) reloaded: tokio::sync::Notify,
}

/// The loaded contents of a certificate directory.
struct Certificates {
    directory: PathBuf,
    for_nodes: ReloadableTls,
    for_clients: Mutex<ClientTls>,
    expiries: Mutex<Vec<(&'static str, i64)>>,
    /// Whether other nodes would have accepted them at startup. A single node may use a certificate that suits only clients.
    suit_nodes: bool,
}

/// A node's side of TLS with clients.
#[derive(Clone)]
pub struct ClientTls {
    /// Takes a certificate of the cluster's authority from a client that has one.
    pub acceptor: TlsAcceptor,
    /// The hash of the node's certificate, to which SCRAM binds a log-in (RFC 5929); none if its algorithm names no hash.
    pub end_point: Option<Vec<u8>>,
}

impl Access {
    /// Without rules, a node with certificates demands TLS and a certificate or a password; one without trusts everybody.
    ///
    /// # Errors
    /// When a file cannot be read or is invalid.
    pub fn load(certs_dir: Option<&Path>, hba_file: Option<&Path>) -> Result<Access> {
        let rules = match (hba_file, certs_dir) {
            (Some(path), _) => Rules::read(path)?,
            (None, Some(_)) => Rules::parse("hostssl all all all cert-password", Path::new(""))?,
            (None, None) => Rules::parse("host all all all trust", Path::new(""))?,
        };
        if rules.is_empty() {
            tracing::warn!("--hba-file has no rule for TCP connections: every client will be rejected");
        }

        let (certificates, secret) = match certs_dir {
            Some(directory) => {
                let files = certificates::load(directory)?;
                // The node's key is the same after a restart, and so are the salts.
                (Some(Certificates::new(directory, &files).with_context(|| flag(directory))?), files.key)
            }
            None => (None, Vec::from(sql::password::random_bytes::<32>()?)),
        };
        let throttle = Throttle::new(sql::password::random_bytes()?);
        Ok(Access {
            reloaded: tokio::sync::Notify::new(),
            certificates,
            hba_file: hba_file.map(Path::to_owned),
            rules: Mutex::new(Arc::new(rules)),
            secret,
            throttle,
        })
    }

    /// The current rules.
    pub fn rules(&self) -> Arc<Rules> {
        Arc::clone(&self.rules.lock())
    }

    /// The current TLS configuration for SQL clients, if the node has certificates.
    pub fn client_tls(&self) -> Option<ClientTls> {
        self.certificates.as_ref().map(|loaded| loaded.for_clients.lock().clone())
    }

    /// The TLS configuration for other nodes, which follows reloads.
    pub fn node_tls(&self) -> Option<ReloadableTls> {
        self.certificates.as_ref().map(|loaded| loaded.for_nodes.clone())
    }

    /// When the loaded `ca` and `node` certificates expire, in Unix seconds.
    pub(crate) fn certificate_expiries(&self) -> Vec<(&'static str, i64)> {
        self.certificates.as_ref().map(|loaded| loaded.expiries.lock().clone()).unwrap_or_default()
    }

    /// Reads the certificates again. Returns whether the node has any.
    ///
    /// # Errors
    /// When they are invalid. The previous ones stay in use.
    pub fn reload_certificates(&self) -> Result<bool> {
        let Some(loaded) = &self.certificates else { return Ok(false) };
        loaded.reload().with_context(|| flag(&loaded.directory))?;
        Ok(true)
    }

    /// Reads the rules again. Returns whether the node has a file of rules.
    ///
    /// # Errors
    /// When the file is invalid, or empty as while it is being saved. The previous rules stay in use.
    pub fn reload_rules(&self) -> Result<bool> {
        let Some(path) = &self.hba_file else { return Ok(false) };
        let rules = Rules::read(path)?;
        ensure!(!rules.is_empty(), "--hba-file {} has no rule for TCP connections", path.display());
        *self.rules.lock() = Arc::new(rules);
        Ok(true)
    }
}

/// A file may hold a chain or several authorities. The first to expire counts.
fn expiries(files: &NodeTls) -> Vec<(&'static str, i64)> {
    let earliest = |pem: &[u8]| {
        let parsed = CertificateDer::pem_slice_iter(pem).filter_map(|der| X509Certificate::from_der(der.ok()?).ok());
        parsed.map(|certificate| certificate.validity_not_after().timestamp()).min()
    };
    let named = [("ca", &files.authority), ("node", &files.certificate)];
    named.into_iter().filter_map(|(name, pem)| Some((name, earliest(pem)?))).collect()
}

fn flag(certs_dir: &Path) -> String {
    format!("--certs-dir {}", certs_dir.display())
}

impl Certificates {
    fn new(directory: &Path, files: &NodeTls) -> Result<Certificates> {
        let for_nodes = ReloadableTls::new(files)?;
        let for_clients = Mutex::new(ClientTls::new(files)?);
        let verified = files.verify();
        if let Err(error) = &verified {
            tracing::warn!(%error, "other nodes and `meridian node` may reject this node's certificate");
        }
        Ok(Certificates {
            directory: directory.to_owned(),
            for_nodes,
            for_clients,
            expiries: Mutex::new(expiries(files)),
            suit_nodes: verified.is_ok(),
        })
    }

    fn reload(&self) -> Result<()> {
        let files = certificates::load(&self.directory)?;
        let for_clients = ClientTls::new(&files)?;
        if self.suit_nodes {
            files.verify()?;
        }

        self.for_nodes.replace(&files)?;
        *self.for_clients.lock() = for_clients;
        *self.expiries.lock() = expiries(&files);
        Ok(())
    }
}

impl ClientTls {
    fn new(files: &NodeTls) -> Result<ClientTls> {
        let config = files.server_config(false)?;
        let own = CertificateDer::from_pem_slice(&files.certificate)?;
        let hash = X509Certificate::from_der(&own).ok().and_then(|own| own.signature_algorithm()?.digest_algorithm());
        let end_point = hash
            .map(|hash| if hash == DigestAlgorithm::Sha1 { DigestAlgorithm::Sha256 } else { hash }.digest_data(&own));
        Ok(ClientTls { acceptor: Arc::new(config).into(), end_point })
    }
}

/// The user that a client's certificate is for: its common name.
pub fn user_of(certificate: &CertificateDer<'_>) -> Option<String> {
    X509Certificate::from_der(certificate).ok()?.subject_common_name()
}
