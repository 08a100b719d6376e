//! Handshakes with a server in memory.

use std::io;
use std::sync::Arc;

use async_trait::async_trait;
use rcgen::{BasicConstraints, CertificateParams, DnType, IsCa, Issuer, KeyPair, date_time_ymd};
use rustls::ServerConfig;
use rustls::pki_types::{CertificateDer, PrivatePkcs8KeyDer};
use tokio_rustls::TlsAcceptor;

use super::Tls;
use crate::{ConnectionInfo, Dialer, Keepalive, Socket};

const PAST: i32 = 2001;
const FUTURE: i32 = 2999;

struct Identity {
    params: CertificateParams,
    key: KeyPair,
    certificate: CertificateDer<'static>,
}

impl Identity {
    /// Without an issuer, it is a self-signed authority.
    fn new(name: &str, alternative_name: Option<&str>, expiry_year: i32, issuer: Option<&Identity>) -> Identity {
        let mut params = CertificateParams::new(Vec::from_iter(alternative_name.map(str::to_owned))).unwrap();
        params.distinguished_name.push(DnType::CommonName, name);
        params.not_after = date_time_ymd(expiry_year, 1, 1);
        params.is_ca = if issuer.is_some() { IsCa::ExplicitNoCa } else { IsCa::Ca(BasicConstraints::Unconstrained) };

        let key = KeyPair::generate().unwrap();
        let certificate = match issuer {
            Some(issuer) => params.signed_by(&key, &Issuer::from_params(&issuer.params, &issuer.key)),
            None => params.self_signed(&key),
        };
        Identity { certificate: certificate.unwrap().der().clone(), params, key }
    }
}

/// Every file has this certificate.
#[derive(Debug)]
struct RootFile(CertificateDer<'static>);

#[async_trait]
impl Dialer for RootFile {
    async fn dial(&self, _host: &str, _port: u16, _keepalive: Option<Keepalive>) -> io::Result<Box<dyn Socket>> {
        Err(io::ErrorKind::NetworkUnreachable.into())
    }

    async fn read_file(&self, _path: &str) -> io::Result<Vec<u8>> {
        Ok(pem::encode(&pem::Pem::new("CERTIFICATE", self.0.to_vec())).into_bytes())
    }
}

/// Whether a client of the host `db.test` trusts the server.
async fn is_trusted(options: &str, root: &Identity, server: &Identity) -> bool {
    let key = PrivatePkcs8KeyDer::from(server.key.serialize_der());
    let builder = ServerConfig::builder_with_provider(Arc::new(rustls::crypto::ring::default_provider()));
    let builder = builder.with_safe_default_protocol_versions().unwrap().with_no_client_auth();
    let config = builder.with_single_cert(vec![server.certificate.clone()], key.into()).unwrap();

    let info = ConnectionInfo::parse(options).unwrap();
    let Ok(tls) = Tls::load(&RootFile(root.certificate.clone()), &info.tls).await else { return false };
    let (near, far) = tokio::io::duplex(1 << 16);
    let acceptor = TlsAcceptor::from(Arc::new(config));
    tokio::join!(tls.start("db.test", Box::new(near)), acceptor.accept(far)).0.is_ok()
}

#[tokio::test]
async fn each_mode_trusts_what_libpq_trusts() {
    let root = Identity::new("root", None, FUTURE, None);
    let namesake = Identity::new("root", None, FUTURE, None);
    let expired_root = Identity::new("old", None, PAST, None);
    let self_signed = Identity::new("db.test", None, FUTURE, None);
    let leaf = |name, alternative_name, year, issuer| Identity::new(name, alternative_name, year, Some(issuer));

    for (case, root, server, has_valid_chain, has_name) in [
        ("alternative name", &root, &leaf("a", Some("db.test"), FUTURE, &root), true, true),
        ("common name", &root, &leaf("DB.test", None, FUTURE, &root), true, true),
        ("wildcard", &root, &leaf("*.test", None, FUTURE, &root), true, true),
        ("other common name", &root, &leaf("other.test", None, FUTURE, &root), true, false),
        ("other alternative name", &root, &leaf("db.test", Some("other.test"), FUTURE, &root), true, false),
        ("other issuer", &root, &leaf("db.test", None, FUTURE, &namesake), false, true),
        ("expired", &root, &leaf("db.test", None, PAST, &root), false, true),
        ("expired root", &expired_root, &leaf("db.test", None, FUTURE, &expired_root), false, true),
        ("known self-signed", &self_signed, &self_signed, true, true),
        ("unknown self-signed", &root, &self_signed, false, true),
    ] {
        for (options, expected) in [
            ("sslmode=require", true),
            ("sslmode=require sslrootcert=root.crt", has_valid_chain),
            ("sslmode=verify-ca", false),
            ("sslmode=verify-ca sslrootcert=root.crt", has_valid_chain),
            ("sslmode=verify-full sslrootcert=root.crt", has_valid_chain && has_name),
        ] {
            assert_eq!(is_trusted(options, root, server).await, expected, "{case}: {options}");
        }
    }
}
