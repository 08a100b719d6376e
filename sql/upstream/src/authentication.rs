//! Answers the publisher's requests for a password: in clear, MD5, or SCRAM with channel binding.

use postgres_protocol::authentication::md5_hash;
use postgres_protocol::authentication::sasl::{ChannelBinding, SCRAM_SHA_256, SCRAM_SHA_256_PLUS, ScramSha256};
use postgres_protocol::message::frontend;
use sql_error::SqlError;

use crate::connection_info::{ChannelBindingMode, ConnectionInfo, password_required};
use crate::errors::{connection_failure, malformed, unexpected};
use crate::wire::{Fields, Wire};

const OK: u32 = 0;
const CLEARTEXT: u32 = 3;
const MD5: u32 = 5;
const SASL: u32 = 10;
const SASL_CONTINUE: u32 = 11;
const SASL_FINAL: u32 = 12;

/// Who logs in, and over which channel.
pub(crate) struct Login<'a> {
    pub info: &'a ConnectionInfo,
    pub user: &'a str,
    pub requires_password: bool,
    /// The hash of the server's certificate, under TLS.
    pub end_point: Option<Vec<u8>>,
}

impl Login<'_> {
    /// Continues from the startup message until the publisher has accepted us.
    pub async fn run(self, wire: &mut Wire) -> Result<(), SqlError> {
        let (method, mut fields) = request(wire).await?;
        if method != SASL {
            self.allow_without_binding()?;
        }

        match method {
            OK if self.requires_password => {
                let error =
                    password_required("Non-superuser cannot connect if the server does not request a password.");
                return Err(
                    error.hint("Change the publisher's authentication method, or set password_required = false.")
                );
            }
            OK => return Ok(()),
            CLEARTEXT => frontend::password_message(self.password()?, &mut wire.output).map_err(malformed)?,
            MD5 => {
                let hash = md5_hash(self.user.as_bytes(), self.password()?, fields.u32()?.to_be_bytes());
                frontend::password_message(hash.as_bytes(), &mut wire.output).map_err(malformed)?;
            }
            SASL => self.scram(wire, fields).await?,
            _ => return Err(connection_failure(format!("authentication method {method} is not supported"))),
        }
        expect(wire, OK).await.map(drop)
    }

    async fn scram(&self, wire: &mut Wire, mut offer: Fields) -> Result<(), SqlError> {
        let mut mechanisms = Vec::new();
        while offer.0.first() != Some(&0) {
            mechanisms.push(offer.string()?);
        }
        let is_offered = |wanted: &str| mechanisms.iter().any(|mechanism| mechanism == wanted);

        let end_point = self.end_point.clone().filter(|_| self.info.channel_binding != ChannelBindingMode::Disable);
        let (mechanism, binding) = match end_point {
            Some(hash) if is_offered(SCRAM_SHA_256_PLUS) => {
                (SCRAM_SHA_256_PLUS, ChannelBinding::tls_server_end_point(hash))
            }
            Some(_) => (SCRAM_SHA_256, ChannelBinding::unrequested()),
            None => (SCRAM_SHA_256, ChannelBinding::unsupported()),
        };
        if !is_offered(mechanism) {
            return Err(connection_failure("none of the server's SASL authentication mechanisms are supported"));
        }
        if mechanism != SCRAM_SHA_256_PLUS {
            self.allow_without_binding()?;
        }

        let mut scram = ScramSha256::new(self.password()?, binding);
        frontend::sasl_initial_response(mechanism, scram.message(), &mut wire.output).map_err(malformed)?;
        scram.update(&expect(wire, SASL_CONTINUE).await?.0).map_err(malformed)?;
        frontend::sasl_response(scram.message(), &mut wire.output).map_err(malformed)?;
        scram.finish(&expect(wire, SASL_FINAL).await?.0).map_err(malformed)
    }

    fn password(&self) -> Result<&[u8], SqlError> {
        self.info.password.as_deref().map(str::as_bytes).ok_or_else(|| connection_failure("no password supplied"))
    }

    fn allow_without_binding(&self) -> Result<(), SqlError> {
        if self.info.channel_binding == ChannelBindingMode::Require {
            return Err(connection_failure("channel binding is required, but the server does not offer it"));
        }
        Ok(())
    }
}

/// Sends what is pending, and receives an authentication request.
async fn request(wire: &mut Wire) -> Result<(u32, Fields), SqlError> {
    wire.flush().await?;
    match wire.receive().await? {
        (b'R', mut fields) => Ok((fields.u32()?, fields)),
        (b'E', fields) => Err(fields.error_fields()?.0),
        (tag, _) => Err(unexpected(tag)),
    }
}

async fn expect(wire: &mut Wire, wanted: u32) -> Result<Fields, SqlError> {
    match request(wire).await? {
        (kind, fields) if kind == wanted => Ok(fields),
        (kind, _) => Err(malformed(format_args!("unexpected authentication request {kind}"))),
    }
}
