//! TLS from a certificate directory that `meridian cert` made.

use std::path::Path;
use std::sync::Arc;

use anyhow::{Context, Result, ensure};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::{ClientConfig, RootCertStore};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;

const SSL_REQUEST: [u8; 8] = [0, 0, 0, 8, 0x04, 0xd2, 0x16, 0x2f];

/// Trusts only the directory's CA, and presents the role's certificate if there is one.
pub(crate) fn connector(directory: &Path, user: &str) -> Result<TlsConnector> {
    Ok(Arc::new(config(directory, user)?).into())
}

/// Asks the server for TLS, and verifies that it is `host`.
pub(crate) async fn start(tls: &TlsConnector, host: &str, mut socket: TcpStream) -> Result<TlsStream<TcpStream>> {
    socket.write_all(&SSL_REQUEST).await?;
    ensure!(socket.read_u8().await? == b'S', "the node is insecure and does not offer TLS: omit --certs-dir");
    Ok(tls.connect(host.to_owned().try_into()?, socket).await?)
}

fn config(directory: &Path, user: &str) -> Result<ClientConfig> {
    let provider = Arc::new(rustls::crypto::ring::default_provider());
    let builder = ClientConfig::builder_with_provider(provider).with_safe_default_protocol_versions()?;
    let mut roots = RootCertStore::empty();
    for authority in certificates(&directory.join("ca.crt"))? {
        roots.add(authority)?;
    }
    let builder = builder.with_root_certificates(roots);

    let [certificate, key] = ["crt", "key"].map(|suffix| directory.join(format!("client.{user}.{suffix}")));
    if !certificate.exists() {
        return Ok(builder.with_no_client_auth());
    }
    let key = PrivateKeyDer::from_pem_file(&key).with_context(|| format!("cannot read {}", key.display()))?;
    Ok(builder.with_client_auth_cert(certificates(&certificate)?, key)?)
}

fn certificates(path: &Path) -> Result<Vec<CertificateDer<'static>>> {
    let certificates = CertificateDer::pem_file_iter(path).and_then(Iterator::collect);
    certificates.with_context(|| format!("cannot read {}", path.display()))
}
