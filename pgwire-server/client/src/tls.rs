//! TLS from a certificate directory that `meridian cert` made.

use std::path::Path;
use std::sync::Arc;

use anyhow::{Context, Result};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::{ClientConfig, RootCertStore};

/// Trusts only the directory's CA, and presents the role's certificate if there is one.
pub(crate) fn config(directory: Option<&Path>, user: &str) -> Result<ClientConfig> {
    let provider = Arc::new(rustls::crypto::ring::default_provider());
    let builder = ClientConfig::builder_with_provider(provider).with_safe_default_protocol_versions()?;
    let mut roots = RootCertStore::empty();
    let Some(directory) = directory else { return Ok(builder.with_root_certificates(roots).with_no_client_auth()) };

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
