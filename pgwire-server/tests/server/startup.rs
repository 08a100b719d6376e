//! The first packet of a connection: protocol negotiation, and cancel requests over TLS.

use std::sync::Arc;

use anyhow::{Result, ensure};
use tempfile::TempDir;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;

use crate::support::{Node, meridian};

const CANCEL_REQUEST: u32 = 80_877_102;
const TLS_REQUEST: u32 = 80_877_103;

fn packet(code: u32, body: &[u8]) -> Vec<u8> {
    [&(8 + body.len() as u32).to_be_bytes()[..], &code.to_be_bytes()[..], body].concat()
}

#[tokio::test]
async fn a_newer_protocol_is_negotiated_down() -> Result<()> {
    let data = TempDir::new()?;
    let node = Node::start(data.path()).await?;

    let negotiation = |version, unknown: &str| [vec![b'v'], packet(version, unknown.as_bytes())].concat();
    for (version, options, negotiated) in [
        (0x3_0002, "", Vec::new()),
        (0x3_0003, "", negotiation(0x3_0002, "\0\0\0\0")),
        (0x3_0000, "_pq_.x\0on\0", negotiation(0x3_0000, "\0\0\0\x01_pq_.x\0")),
    ] {
        let mut socket = TcpStream::connect(("127.0.0.1", node.sql_port)).await?;
        socket.write_all(&packet(version, format!("user\0postgres\0{options}\0").as_bytes())).await?;

        // NegotiateProtocolVersion if needed, then AuthenticationOk.
        let expected = [negotiated, vec![b'R'], packet(0, b"")].concat();
        let mut answer = vec![0; expected.len()];
        socket.read_exact(&mut answer).await?;
        assert_eq!(answer, expected);
    }
    Ok(())
}

#[tokio::test]
async fn tls_connections_end_with_close_notify() -> Result<()> {
    let home = TempDir::new()?;
    for command in [&["create-ca"][..], &["create-node", "127.0.0.1"]] {
        let mut cert = meridian();
        cert.current_dir(&home).arg("cert").args(command).args(["--certs-dir=.", "--ca-key=ca.key"]);
        ensure!(cert.status().await?.success(), "cannot create certificates");
    }
    std::fs::write(home.path().join("hba"), "host all all all trust")?;
    let certs_dir = format!("--certs-dir={}", home.path().display());
    let hba_file = format!("--hba-file={}/hba", home.path().display());
    let node = Node::start_with(&home.path().join("data"), &["start-single-node", &certs_dir, &hba_file]).await?;

    let mut roots = rustls::RootCertStore::empty();
    roots.add(pem::parse(std::fs::read(home.path().join("ca.crt"))?)?.into_contents().into())?;
    let config = rustls::ClientConfig::builder().with_root_certificates(roots).with_no_client_auth();
    let connector = TlsConnector::from(Arc::new(config));

    let terminated = [packet(0x3_0000, b"user\0postgres\0\0"), b"X\0\0\0\x04".to_vec()].concat();
    let rejected = packet(0x3_0000, b"user\0nobody\0\0");
    for (request, last_byte) in [(packet(CANCEL_REQUEST, &[0; 8]), None), (rejected, Some(0)), (terminated, Some(b'I'))]
    {
        let mut socket = TcpStream::connect(("127.0.0.1", node.sql_port)).await?;
        socket.write_all(&packet(TLS_REQUEST, b"")).await?;
        assert_eq!(socket.read_u8().await?, b'S');
        let mut tls = connector.connect("127.0.0.1".try_into()?, socket).await?;
        tls.write_all(&request).await?;
        tls.flush().await?;

        // Fails with UnexpectedEof unless close_notify arrives.
        let mut answer = Vec::new();
        tls.read_to_end(&mut answer).await?;
        assert_eq!(answer.last().copied(), last_byte);
    }
    Ok(())
}
