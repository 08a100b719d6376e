//! TLS with libpq's rules for trusting a server.
//!
//! rustls implements the rules of the public web. libpq also accepts the certificates that PostgreSQL's manual has
//! people create: a self-signed one, one of X.509 version 1, and one that names its host only in the common name. They
//! are accepted here too, but never from the system's authorities.

#[cfg(test)]
mod tests;

use std::fmt::Display;
use std::sync::Arc;

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{verify_server_cert_signed_by_trust_anchor, verify_server_name};
use rustls::crypto::WebPkiSupportedAlgorithms;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName, UnixTime};
use rustls::server::ParsedCertificate;
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::{CertificateError, ClientConfig, DigitallySignedStruct, RootCertStore, SignatureScheme};
use sql_error::SqlError;
use tokio_rustls::TlsConnector;
use x509_certificate::{DigestAlgorithm, X509Certificate, rfc5280};

use crate::connection_info::{SYSTEM_ROOTS, SslMode, TlsOptions};
use crate::dialer::{Dialer, Socket};
use crate::errors::connection_failure;

/// The DER of the OID 2.5.29.17.
const SUBJECT_ALTERNATIVE_NAME: [u8; 3] = [85, 29, 17];

/// A client's configuration.
pub(crate) struct Tls(TlsConnector);

impl Tls {
    /// Reads the files. A root certificate is checked in every mode, as in libpq.
    pub async fn load(dialer: &dyn Dialer, options: &TlsOptions) -> Result<Self, SqlError> {
        let provider = Arc::new(rustls::crypto::ring::default_provider());
        let roots = match options.root_file.as_deref() {
            None if options.mode >= SslMode::VerifyCa => {
                let error = connection_failure("sslmode verify-ca and verify-full require sslrootcert");
                return Err(error.hint("Name a file that exists on every node, or use sslrootcert=system."));
            }
            None => Roots::Unchecked,
            Some(SYSTEM_ROOTS) => Roots::System(root_store(rustls_native_certs::load_native_certs().certs)),
            Some(path) => Roots::Private(certificates(dialer, path).await?),
        };
        let algorithms = provider.signature_verification_algorithms;
        let verifier = Verifier { roots, checks_name: options.mode == SslMode::VerifyFull, algorithms };

        let builder = ClientConfig::builder_with_provider(provider.clone()).with_safe_default_protocol_versions();
        let builder =
            builder.map_err(SqlError::internal)?.dangerous().with_custom_certificate_verifier(Arc::new(verifier));
        let mut config = match &options.identity_files {
            None => builder.with_no_client_auth(),
            Some((certificate, path)) => {
                let chain = certificates(dialer, certificate).await?;
                let content = dialer.read_file(path).await.map_err(|error| bad_file(path, error))?;
                let key = PrivateKeyDer::from_pem_slice(&content).map_err(|_| bad_file(path, "no unencrypted key"))?;
                let key = provider.key_provider.load_private_key(key).map_err(|error| bad_file(path, error))?;
                builder.with_client_cert_resolver(Arc::new(SingleCertAndKey::from(CertifiedKey::new(chain, key))))
            }
        };
        config.enable_sni = options.sends_server_name;
        Ok(Tls(Arc::new(config).into()))
    }

    /// Shakes hands. Also returns the hash of the server's certificate for channel binding, if its algorithm has one.
    pub async fn start(
        &self,
        host: &str,
        socket: Box<dyn Socket>,
    ) -> Result<(Box<dyn Socket>, Option<Vec<u8>>), SqlError> {
        let failure = |error: &dyn Display| connection_failure(format!("SSL error: {error}"));
        let name = ServerName::try_from(host.to_owned()).map_err(|error| failure(&error))?;
        let stream = self.0.connect(name, socket).await.map_err(|error| failure(&error))?;

        let certificate = stream.get_ref().1.peer_certificates().and_then(|chain| chain.first());
        let end_point = certificate.and_then(|certificate| {
            let hash = X509Certificate::from_der(certificate).ok()?.signature_algorithm()?.digest_algorithm()?;
            Some(if hash == DigestAlgorithm::Sha1 { DigestAlgorithm::Sha256 } else { hash }.digest_data(certificate))
        });
        Ok((Box::new(stream), end_point))
    }
}

async fn certificates(dialer: &dyn Dialer, path: &str) -> Result<Vec<CertificateDer<'static>>, SqlError> {
    let content = dialer.read_file(path).await.map_err(|error| bad_file(path, error))?;
    let found: Option<Vec<_>> = CertificateDer::pem_slice_iter(&content).map(Result::ok).collect();
    found.filter(|found| !found.is_empty()).ok_or_else(|| bad_file(path, "no valid certificate"))
}

fn root_store(certificates: Vec<CertificateDer<'static>>) -> RootCertStore {
    let mut store = RootCertStore::empty();
    store.add_parsable_certificates(certificates);
    store
}

fn bad_file(path: &str, reason: impl Display) -> SqlError {
    connection_failure(format!("could not load file \"{path}\": {reason}"))
}

#[derive(Debug)]
enum Roots {
    /// Any certificate is accepted.
    Unchecked,
    System(RootCertStore),
    /// The content of the file `sslrootcert`.
    Private(Vec<CertificateDer<'static>>),
}

#[derive(Debug)]
struct Verifier {
    roots: Roots,
    checks_name: bool,
    algorithms: WebPkiSupportedAlgorithms,
}

impl Verifier {
    fn verify_with_private_roots(
        &self,
        roots: &[CertificateDer<'static>],
        der: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<(), rustls::Error> {
        // Unlike libpq, rustls ignores the dates of a root.
        let is_current = |root: &&CertificateDer<'static>| {
            X509Certificate::from_der(root).is_ok_and(|root| verify_validity(&root, now).is_ok())
        };
        let roots = Vec::from_iter(roots.iter().filter(is_current).cloned());
        if roots.is_empty() {
            return Err(rustls::Error::General("no certificate in sslrootcert is valid at this time".to_owned()));
        }

        if roots.iter().any(|root| root[..] == der[..]) {
            return Ok(());
        }
        match version_1(der) {
            Some(leaf) if self.is_signed_by_root(&roots, &leaf) => verify_validity(&leaf, now),
            Some(_) => Err(CertificateError::UnknownIssuer.into()),
            None => self.verify_chain(&root_store(roots), der, intermediates, now),
        }
    }

    fn verify_chain(
        &self,
        roots: &RootCertStore,
        der: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<(), rustls::Error> {
        let leaf = ParsedCertificate::try_from(der)?;
        verify_server_cert_signed_by_trust_anchor(&leaf, roots, intermediates, now, self.algorithms.all)
    }

    /// Whether a certificate of version 1 was signed by one of the roots.
    fn is_signed_by_root(&self, roots: &[CertificateDer<'_>], leaf: &X509Certificate) -> bool {
        let certificate: &rfc5280::Certificate = leaf.as_ref();
        let Some(signed) = &certificate.tbs_certificate.raw_data else { return false };
        let signature = certificate.signature.octet_bytes();

        let roots = roots.iter().filter_map(|root| X509Certificate::from_der(root).ok());
        roots.filter(|root| root.subject_name() == leaf.issuer_name()).any(|root| {
            let key = root.public_key_data();
            self.algorithms.all.iter().any(|algorithm| algorithm.verify_signature(&key, signed, &signature).is_ok())
        })
    }

    fn verify_name(&self, der: &CertificateDer<'_>, name: &ServerName<'_>) -> Result<(), rustls::Error> {
        let leaf = X509Certificate::from_der(der).ok().filter(|_| matches!(self.roots, Roots::Private(_)));
        let has_alternative_names = |leaf: &X509Certificate| {
            leaf.iter_extensions().any(|extension| extension.id.0[..] == SUBJECT_ALTERNATIVE_NAME)
        };
        let Some(leaf) = leaf.filter(|leaf| !has_alternative_names(leaf)) else {
            return verify_server_name(&ParsedCertificate::try_from(der)?, name);
        };

        let host = name.to_str().to_ascii_lowercase();
        let common_name = leaf.subject_common_name().unwrap_or_default().to_ascii_lowercase();
        let wildcard = host.split_once('.').map(|(_, domain)| format!("*.{domain}"));
        if common_name == host || Some(common_name) == wildcard {
            return Ok(());
        }
        Err(CertificateError::NotValidForName.into())
    }

    /// Checks a handshake signature with a certificate of version 1, which rustls cannot parse.
    fn verify_with_version_1(&self, message: &[u8], der: &CertificateDer<'_>, signed: &DigitallySignedStruct) -> bool {
        let Some(key) = version_1(der).map(|leaf| leaf.public_key_data()) else { return false };
        let schemes = self.algorithms.mapping.iter().filter(|(scheme, _)| *scheme == signed.scheme);
        let mut algorithms = schemes.flat_map(|(_, algorithms)| algorithms.iter());
        algorithms.any(|algorithm| algorithm.verify_signature(&key, message, signed.signature()).is_ok())
    }
}

fn version_1(der: &CertificateDer<'_>) -> Option<X509Certificate> {
    let leaf = X509Certificate::from_der(der).ok()?;
    (leaf.tbs_certificate().version.is_none() && leaf.iter_extensions().next().is_none()).then_some(leaf)
}

fn verify_validity(leaf: &X509Certificate, now: UnixTime) -> Result<(), rustls::Error> {
    match now.as_secs().cast_signed() {
        now if now < leaf.validity_not_before().timestamp() => Err(CertificateError::NotValidYet.into()),
        now if now > leaf.validity_not_after().timestamp() => Err(CertificateError::Expired.into()),
        _ => Ok(()),
    }
}

impl ServerCertVerifier for Verifier {
    fn verify_server_cert(
        &self,
        der: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        _ocsp_response: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        match &self.roots {
            Roots::Unchecked => {}
            Roots::System(roots) => self.verify_chain(roots, der, intermediates, now)?,
            Roots::Private(roots) => self.verify_with_private_roots(roots, der, intermediates, now)?,
        }

        if self.checks_name {
            self.verify_name(der, name)?;
        }
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        der: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        if self.verify_with_version_1(message, der, signed) {
            return Ok(HandshakeSignatureValid::assertion());
        }
        rustls::crypto::verify_tls12_signature(message, der, signed, &self.algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        der: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        if self.verify_with_version_1(message, der, signed) {
            return Ok(HandshakeSignatureValid::assertion());
        }
        rustls::crypto::verify_tls13_signature(message, der, signed, &self.algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.algorithms.supported_schemes()
    }
}
