//! Mutual TLS between nodes.
//!
//! ```text
//!   caller ── shows its certificate ──▶ answerer      each takes the other for a node if the cluster's authority signed
//!          ◀── shows its certificate ──               the certificate, and it bears the name `node`
//! ```
//!
//! The name matters because the same authority signs the certificates of SQL users, who must not speak to ranges. Nodes are not told apart
//! by their certificates, nor by their hosts' names: the greeting says who one is.

use std::sync::Arc;

use rustls::pki_types::{CertificateDer, ServerName};
use rustls::server::ParsedCertificate;
use tonic::transport::server::{TcpConnectInfo, TlsConnectInfo};
use tonic::transport::{Certificate, ClientTlsConfig, Identity, ServerTlsConfig};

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

impl NodeTls {
    pub(super) fn of_caller(&self) -> ClientTlsConfig {
        let trusted = ClientTlsConfig::new().ca_certificate(Certificate::from_pem(&self.authority));
        trusted.identity(self.identity()).domain_name(NODE_NAME)
    }

    pub(super) fn of_answerer(&self) -> ServerTlsConfig {
        ServerTlsConfig::new().client_ca_root(Certificate::from_pem(&self.authority)).identity(self.identity())
    }

    fn identity(&self) -> Identity {
        Identity::from_pem(&self.certificate, &self.key)
    }
}

impl std::fmt::Debug for NodeTls {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("NodeTls").finish_non_exhaustive()
    }
}

/// Whether a request came with a node's certificate. The handshake has checked who signed it.
pub(super) fn is_from_node<B>(request: &http::Request<B>) -> bool {
    let connection = request.extensions().get::<TlsConnectInfo<TcpConnectInfo>>();
    let chain: Option<Arc<Vec<CertificateDer<'static>>>> = connection.and_then(TlsConnectInfo::peer_certs);
    let name = ServerName::try_from(NODE_NAME).expect("it is a DNS name");
    let bears_name = |certificate: &CertificateDer<'_>| {
        let parsed = ParsedCertificate::try_from(certificate);
        parsed.is_ok_and(|parsed| rustls::client::verify_server_name(&parsed, &name).is_ok())
    };
    chain.is_some_and(|chain| chain.first().is_some_and(bears_name))
}
