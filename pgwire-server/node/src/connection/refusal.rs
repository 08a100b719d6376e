//! Answers a client's startup packet with an error, on a node that has no SQL layer yet.

use std::io;

use bytes::BytesMut;
use sql::SqlError;
use sql::types::Encoding;
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use super::startup::{STARTUP_TIMEOUT, Socket};
use crate::access::ClientTls;
use crate::wire::{MAX_STARTUP_BYTES, StartupPacket, backend};

/// Negotiates encryption first, since clients do not show errors that arrive earlier.
pub async fn refuse(socket: impl Socket, tls: Option<ClientTls>, error: &SqlError) {
    // There is nothing to do about a client that leaves or stays silent.
    let _ = tokio::time::timeout(STARTUP_TIMEOUT, answer(Box::new(socket), tls, error)).await;
}

async fn answer(mut socket: Box<dyn Socket>, mut tls: Option<ClientTls>, error: &SqlError) -> io::Result<()> {
    loop {
        let packet = read_packet(&mut socket).await?;
        if let Some(tls) = tls.take_if(|_| packet == StartupPacket::Tls) {
            socket.write_all(b"S").await?;
            let encrypted = tls.acceptor.accept(socket).await?;
            socket = Box::new(encrypted);
            continue;
        }

        match packet {
            StartupPacket::Tls | StartupPacket::Gss => socket.write_all(b"N").await?,
            StartupPacket::Cancel { .. } => break,
            StartupPacket::Start { .. } => {
                let mut message = BytesMut::new();
                backend::append(&mut message, &backend::error("FATAL", error), Encoding::UTF8);
                socket.write_all(&message).await?;
                break;
            }
        }
    }
    socket.shutdown().await
}

async fn read_packet(socket: &mut Box<dyn Socket>) -> io::Result<StartupPacket> {
    let length = socket.read_u32().await? as usize;
    if !(8..=MAX_STARTUP_BYTES).contains(&length) {
        return Err(io::ErrorKind::InvalidData.into());
    }

    let mut body = vec![0_u8; length - 4];
    socket.read_exact(&mut body).await?;
    StartupPacket::decode(body.into()).map_err(io::Error::other)
}
