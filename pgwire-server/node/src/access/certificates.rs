//! The directory of certificates, laid out as CockroachDB's is.
//!
//! | file | what it is |
//! |---|---|
//! | `ca.crt` | the authority that nodes and clients trust |
//! | `node.crt`, `node.key` | what a node shows to clients and other nodes, and what commands show to a node |
//! | `client.<user>.crt`, `client.<user>.key` | what a client shows instead of a password |
//!
//! The authority's key is kept elsewhere: whoever has it can come in as anybody. No file is ever overwritten.

#![allow(clippy::disallowed_methods, reason = "these files are never read in the simulator")]

use std::fs::{self, OpenOptions};
use std::io::Write;
use std::os::unix::fs::{OpenOptionsExt, PermissionsExt};
use std::path::Path;

use anyhow::{Context, Result, ensure};
use raft_groups::network::{NODE_NAME, NodeTls};
use rcgen::ExtendedKeyUsagePurpose::{ClientAuth, ServerAuth};
use rcgen::{
    BasicConstraints, CertificateParams, DistinguishedName, DnType, IsCa, Issuer, KeyPair, KeyUsagePurpose,
    PublicKeyData,
};
use time::{Duration, OffsetDateTime};
use x509_certificate::X509Certificate;

const AUTHORITY_NAME: &str = "Meridian CA";
const AUTHORITY_DAYS: i64 = 3660;
const LEAF_DAYS: i64 = 1830;

/// What a node needs of a directory.
///
/// # Errors
/// When a file is missing, or others may read the key.
pub fn load(directory: &Path) -> Result<NodeTls> {
    let [authority, certificate, key] = ["ca.crt", "node.crt", "node.key"].map(|name| directory.join(name));
    let tls = NodeTls { authority: read(&authority)?, certificate: read(&certificate)?, key: read(&key)? };
    ensure!(
        fs::metadata(&key)?.permissions().mode() & 0o007 == 0,
        "everybody has access to {}: change its mode to 600",
        key.display()
    );
    Ok(tls)
}

/// Makes an authority.
///
/// # Errors
/// When one of its files is there already, or cannot be written.
pub fn create_authority(directory: &Path, key_file: &Path) -> Result<()> {
    let (params, key) = (authority_params(), KeyPair::generate()?);
    write_pair(&directory.join("ca.crt"), params.self_signed(&key)?.der(), key_file, &key)
}

/// Makes the certificate of a node that clients reach by these names and addresses.
///
/// # Errors
/// As [`create_authority`]; when the key is not that of the directory's authority.
pub fn create_node(directory: &Path, authority_key: &Path, hosts: &[String]) -> Result<()> {
    let mut params = named(CertificateParams::new([hosts, &[NODE_NAME.to_owned()]].concat())?, NODE_NAME, LEAF_DAYS);
    params.extended_key_usages = vec![ServerAuth, ClientAuth];
    issue(directory, authority_key, "node", params)
}

/// Makes the certificate of a user.
///
/// # Errors
/// As [`create_node`].
pub fn create_client(directory: &Path, authority_key: &Path, user: &str) -> Result<()> {
    ensure!(!user.is_empty() && !user.contains('/'), "`{user}` cannot be part of a file's name");
    let mut params = named(CertificateParams::default(), user, LEAF_DAYS);
    params.extended_key_usages = vec![ClientAuth];
    issue(directory, authority_key, &format!("client.{user}"), params)
}

fn authority_params() -> CertificateParams {
    let mut params = named(CertificateParams::default(), AUTHORITY_NAME, AUTHORITY_DAYS);
    (params.is_ca, params.key_usages) =
        (IsCa::Ca(BasicConstraints::Constrained(0)), vec![KeyUsagePurpose::KeyCertSign]);
    params
}

/// Valid from yesterday, for clocks that lag.
fn named(mut params: CertificateParams, name: &str, days: i64) -> CertificateParams {
    params.distinguished_name = DistinguishedName::new();
    params.distinguished_name.push(DnType::CommonName, name);
    let now = OffsetDateTime::now_utc();
    (params.not_before, params.not_after) = (now - Duration::days(1), now + Duration::days(days));
    params
}

fn issue(directory: &Path, authority_key: &Path, stem: &str, mut params: CertificateParams) -> Result<()> {
    let signer = KeyPair::try_from(pem::parse(read(authority_key)?)?.contents())
        .context("cannot parse the CA key in --ca-key")?;
    let authority = X509Certificate::from_pem(read(&directory.join("ca.crt"))?)?;
    let is_its_key = authority.public_key_data() == signer.der_bytes()
        && authority.subject_common_name().as_deref() == Some(AUTHORITY_NAME);
    ensure!(
        is_its_key,
        "{} is not the key that `meridian cert create-ca` has made with ca.crt",
        authority_key.display()
    );
    (params.key_usages, params.use_authority_key_identifier_extension) =
        (vec![KeyUsagePurpose::DigitalSignature], true);
    let key = KeyPair::generate()?;
    let certificate = params.signed_by(&key, &Issuer::new(authority_params(), signer))?;
    write_pair(&directory.join(format!("{stem}.crt")), certificate.der(), &directory.join(format!("{stem}.key")), &key)
}

fn read(path: &Path) -> Result<Vec<u8>> {
    fs::read(path).with_context(|| format!("cannot read {}", path.display()))
}

fn write_pair(certificate_file: &Path, certificate: &[u8], key_file: &Path, key: &KeyPair) -> Result<()> {
    let files =
        [(key_file, 0o600, "PRIVATE KEY", key.serialized_der()), (certificate_file, 0o644, "CERTIFICATE", certificate)];
    for (path, ..) in files {
        ensure!(!path.exists(), "{} is there already", path.display());
    }
    for (path, mode, label, der) in files {
        let write = || {
            path.parent().map_or(Ok(()), fs::create_dir_all)?;
            let mut file = OpenOptions::new().write(true).create_new(true).mode(mode).open(path)?;
            file.write_all(pem::encode(&pem::Pem::new(label, der)).as_bytes())?;
            file.sync_all()
        };
        write().with_context(|| format!("cannot write {}", path.display()))?;
    }
    Ok(())
}
