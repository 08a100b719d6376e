//! Describes a TLS connection for `pg_stat_ssl`.

use rustls::{ProtocolVersion, ServerConnection};
use sql::TlsDetails;
use sql::types::Numeric;
use x509_certificate::X509Certificate;
use x509_certificate::rfc3280::Name;

pub(super) fn describe(connection: &ServerConnection) -> TlsDetails {
    let is_newest = connection.protocol_version() == Some(ProtocolVersion::TLSv1_3);
    let suite = connection.negotiated_cipher_suite().and_then(|suite| suite.suite().as_str()).unwrap_or_default();
    let certificate = connection.peer_certificates().and_then(<[_]>::first);
    let certificate = certificate.and_then(|encoded| X509Certificate::from_der(encoded).ok());
    let certificate = certificate.as_ref();

    TlsDetails {
        version: if is_newest { "TLSv1.3" } else { "TLSv1.2" }.to_owned(),
        // IANA's name, which rustls prefixes with the version.
        cipher: suite.replace("TLS13_", "TLS_"),
        bits: if suite.contains("AES_128") { 128 } else { 256 },
        client_dn: certificate.map(|certificate| distinguished_name(certificate.subject_name())),
        client_serial: certificate.and_then(|certificate| decimal(certificate.serial_number_asn1().as_slice())),
        issuer_dn: certificate.map(|certificate| distinguished_name(certificate.issuer_name())),
    }
}

/// In the form `/O=Example/CN=ann`.
fn distinguished_name(name: &Name) -> String {
    let mut text = String::new();
    for attribute in name.iter_attributes() {
        let oid = attribute.typ.to_string();
        let label = match oid.as_str() {
            "2.5.4.3" => "CN",
            "2.5.4.6" => "C",
            "2.5.4.7" => "L",
            "2.5.4.8" => "ST",
            "2.5.4.10" => "O",
            "2.5.4.11" => "OU",
            other => other,
        };
        text.extend(["/", label, "=", &attribute.to_string().unwrap_or_default().replace('\0', "")]);
    }
    text
}

fn decimal(big_endian: &[u8]) -> Option<String> {
    let append = |number: Numeric, byte: &u8| number.multiply(&Numeric::new(256, 0))?.add(&Numeric::new(*byte, 0));
    Some(big_endian.iter().try_fold(Numeric::new(0, 0), append).ok()?.to_string())
}
