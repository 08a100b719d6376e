//! Mutual TLS between nodes.
//!
//! ```text
//!   caller ── shows its certificate ──▶ answerer      each takes the other for a node if the cluster's authority signed
//!          ◀── shows its certificate ──               the certificate, and it bears the name `node`
//! ```
//!
//! The name matters because the same authority signs the certificates of SQL users, who must not speak to ranges. Nodes are not told apart
//! by their certificates, nor by their hosts' names: the greeting says who one is.

use std::io;
use std::sync::Arc;

use parking_lot::Mutex;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName, UnixTime};
use rustls::server::danger::ClientCertVerifier;
use rustls::server::{ParsedCertificate, WebPkiClientVerifier};
use rustls::{RootCertStore, ServerConfig};
use tokio_rustls::TlsAcceptor;
use tonic::transport::{Certificate, ClientTlsConfig, Identity};

/// The DNS name among a certificate's alternative names that makes it a node's.
pub const NODE_NAME: &str = "node";

/// What a node shows, and whom it trusts. All of it is PEM.
#[derive(Clone)]
pub struct NodeTls {
    /// The certificates of the authorities that are trusted.
    pub authority: Vec<u8>,
    /// This node's certificate, followed by any that lead to an authority.
    pub certificate: Vec<u8>,
    /// The private key of that certificate.
    pub key: Vec<u8>,
}

/// The certificates that new connections use, in both directions. Clones share them.
#[derive(Clone)]
pub struct ReloadableTls(Arc<Mutex<(ClientTlsConfig, TlsAcceptor)>>);

impl NodeTls {
    /// The configuration of a port that shows this certificate and checks those of its clients against the CA.
    ///
    /// # Errors
    /// When a part cannot be parsed, or the key does not match the certificate.
    pub fn server_config(&self, requires_certificate: bool) -> io::Result<ServerConfig> {
        let key = PrivateKeyDer::from_pem_slice(&self.key).map_err(|error| invalid("node key", error))?;
        ServerConfig::builder_with_provider(Arc::new(rustls::crypto::ring::default_provider()))
            .with_safe_default_protocol_versions()
            .map_err(io::Error::other)?
            .with_client_cert_verifier(self.verifier(requires_certificate)?)
            .with_single_cert(parse_chain(&self.certificate, "node certificate")?, key)
            .map_err(|error| io::Error::other(format!("the node's key does not fit its certificate: {error}")))
    }

    /// Checks that a node with the same CA would accept this certificate now.
    ///
    /// # Errors
    /// When it has expired, comes from another CA, or is not a node's.
    pub fn verify(&self) -> io::Result<()> {
        let chain = parse_chain(&self.certificate, "node certificate")?;
        self.verifier(true)?
            .verify_client_cert(&chain[0], &chain[1..], UnixTime::now())
            .map_err(|error| io::Error::other(format!("the node certificate is not valid under the CA: {error}")))?;
        if is_node_certificate(&chain[0]) {
            Ok(())
        } else {
            Err(invalid("node certificate", "it lacks the DNS name `node`"))
        }
    }

    fn verifier(&self, requires_certificate: bool) -> io::Result<Arc<dyn ClientCertVerifier>> {
        let mut roots = RootCertStore::empty();
        for authority in parse_chain(&self.authority, "CA certificate")? {
            roots.add(authority).map_err(|error| invalid("CA certificate", error))?;
        }

        let provider = Arc::new(rustls::crypto::ring::default_provider());
        let builder = WebPkiClientVerifier::builder_with_provider(Arc::new(roots), provider);
        let builder = if requires_certificate { builder } else { builder.allow_unauthenticated() };
        builder.build().map_err(io::Error::other)
    }

    fn both_ends(&self) -> io::Result<(ClientTlsConfig, TlsAcceptor)> {
        let client = ClientTlsConfig::new()
            .ca_certificate(Certificate::from_pem(&self.authority))
            .identity(Identity::from_pem(&self.certificate, &self.key))
            .domain_name(NODE_NAME);
        let mut server = self.server_config(true)?;
        server.alpn_protocols = vec![b"h2".to_vec()];
        Ok((client, TlsAcceptor::from(Arc::new(server))))
    }
}

impl ReloadableTls {
    /// Starts with these certificates.
    ///
    /// # Errors
    /// As [`NodeTls::server_config`].
    pub fn new(certificates: &NodeTls) -> io::Result<Self> {
        Ok(ReloadableTls(Arc::new(Mutex::new(certificates.both_ends()?))))
    }

    /// Switches to other certificates. Open connections stay open.
    ///
    /// # Errors
    /// As [`NodeTls::server_config`]; nothing changes then.
    pub fn replace(&self, certificates: &NodeTls) -> io::Result<()> {
        *self.0.lock() = certificates.both_ends()?;
        Ok(())
    }

    pub(super) fn of_caller(&self) -> ClientTlsConfig {
        self.0.lock().0.clone()
    }

    pub(super) fn acceptor(&self) -> TlsAcceptor {
        self.0.lock().1.clone()
    }
}

impl std::fmt::Debug for ReloadableTls {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("ReloadableTls").finish_non_exhaustive()
    }
}

/// Whether a certificate is a node's. This does not check who signed it.
pub(super) fn is_node_certificate(certificate: &CertificateDer<'_>) -> bool {
    let name = ServerName::try_from(NODE_NAME).expect("it is a DNS name");
    ParsedCertificate::try_from(certificate)
        .is_ok_and(|parsed| rustls::client::verify_server_name(&parsed, &name).is_ok())
}

/// Explains a failed TLS handshake, on either end. `None` if the error does not come from TLS.
pub(super) fn explain(error: &(dyn std::error::Error + 'static)) -> Option<String> {
    let mut cause = error;
    let failure = loop {
        if let Some(failure) = cause.downcast_ref::<rustls::Error>() {
            break failure;
        }
        // `io::Error::source` skips the error that it wraps.
        cause = match cause.downcast_ref::<io::Error>() {
            Some(wrapper) => wrapper.get_ref()? as &(dyn std::error::Error + 'static),
            None => cause.source()?,
        };
    };

    Some(match failure {
        rustls::Error::InvalidMessage(_) => {
            "the other end does not use TLS: give both ends --certs-dir, or both --insecure".to_owned()
        }
        other => format!("{other}: both ends need unexpired certificates from a CA in the other's ca.crt"),
    })
}

/// Explains a connection that was accepted, but closed before the greeting.
pub(super) fn explain_early_close(has_tls: bool) -> &'static str {
    if has_tls {
        "it closed the connection during setup: unless it was stopping, it rejected our certificate; check --certs-dir"
    } else {
        "it closed the connection during setup: if it runs with TLS certificates, pass --certs-dir"
    }
}

/// The certificates of a PEM file; at least one.
fn parse_chain(pem: &[u8], what: &str) -> io::Result<Vec<CertificateDer<'static>>> {
    let chain =
        CertificateDer::pem_slice_iter(pem).collect::<Result<Vec<_>, _>>().map_err(|error| invalid(what, error))?;
    if chain.is_empty() { Err(invalid(what, "the file contains no PEM certificate")) } else { Ok(chain) }
}

fn invalid(what: &str, cause: impl std::fmt::Display) -> io::Error {
    io::Error::other(format!("invalid {what}: {cause}"))
}
