//! Who comes in, and how they show who they are.
//!
//! ```text
//!   TLS, if the client asks ─▶ the first rule that fits its address, database and user ─▶ certificate | password | trust | reject
//! ```
//!
//! Knows nothing of the protocol's messages, nor of what a role may do once it is in.

pub mod certificates;
mod rules;

use std::sync::Arc;

use anyhow::{Context, Result};
use raft_groups::network::NodeTls;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::server::WebPkiClientVerifier;
use rustls::{RootCertStore, ServerConfig};
use tokio_rustls::TlsAcceptor;
use x509_certificate::{DigestAlgorithm, X509Certificate};

pub use rules::{Method, Rules, Visitor};

/// What a node demands of its clients.
pub struct Access {
    /// None for a node without certificates.
    pub tls: Option<ClientTls>,
    /// Which client has to show what.
    pub rules: Rules,
    /// What the salts of roles without a password follow from.
    pub secret: Vec<u8>,
}

/// A node's side of TLS with clients.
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
    /// When a certificate or the key cannot be read, or they do not fit.
    pub fn new(certificates: Option<&NodeTls>, rules: Option<Rules>) -> Result<Access> {
        let default = || {
            Rules::parse(if certificates.is_some() {
                "hostssl all all all cert-password"
            } else {
                "host all all all trust"
            })
        };
        // The node's key is the same after a restart, and so are the salts.
        let secret = certificates
            .map_or_else(|| sql::password::random_bytes::<32>().map(Vec::from), |own| Ok(own.key.clone()))?;
        Ok(Access {
            tls: certificates.map(ClientTls::new).transpose()?,
            rules: rules.map_or_else(default, Ok)?,
            secret,
        })
    }
}

impl ClientTls {
    fn new(certificates: &NodeTls) -> Result<ClientTls> {
        let read = |pem: &[u8]| CertificateDer::pem_slice_iter(pem).collect::<Result<Vec<_>, _>>();
        let (mut authorities, provider) = (RootCertStore::empty(), Arc::new(rustls::crypto::ring::default_provider()));
        read(&certificates.authority)?.into_iter().try_for_each(|authority| authorities.add(authority))?;
        let clients = WebPkiClientVerifier::builder_with_provider(Arc::new(authorities), provider.clone());
        let chain = read(&certificates.certificate)?;
        let own = X509Certificate::from_der(chain.first().context("the node's certificate is empty")?).ok();
        let hash = own.and_then(|own| own.signature_algorithm()?.digest_algorithm());
        let end_point = hash.map(|hash| {
            if hash == DigestAlgorithm::Sha1 { DigestAlgorithm::Sha256 } else { hash }.digest_data(&chain[0])
        });
        let config = ServerConfig::builder_with_provider(provider)
            .with_safe_default_protocol_versions()?
            .with_client_cert_verifier(clients.allow_unauthenticated().build()?)
            .with_single_cert(
                chain,
                PrivateKeyDer::from_pem_slice(&certificates.key).context("the node's key cannot be read")?,
            )
            .context("the node's key does not fit its certificate")?;
        Ok(ClientTls { acceptor: Arc::new(config).into(), end_point })
    }
}

/// The user that a client's certificate is for: its common name.
pub fn user_of(certificate: &CertificateDer<'_>) -> Option<String> {
    X509Certificate::from_der(certificate).ok()?.subject_common_name()
}
