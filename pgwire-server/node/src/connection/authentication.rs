//! A client shows who it is: by its certificate, or by its password.
//!
//! It is never told whether a role exists, has a password, or has one that has run out: all of these go and end as a wrong password does.
//!
//! Source: the PostgreSQL manual, "SASL Authentication"; RFC 5802.

use std::net::IpAddr;

use base64::Engine;
use base64::engine::general_purpose::STANDARD as BASE64;
use bytes::Bytes;
use pgwire::messages::startup::Authentication;
use sql::password::{Verifier, random_bytes};
use sql::{SessionParams, SqlError, code};
use tokio::io::{AsyncRead, AsyncWrite};

use super::{PROTOCOL_VIOLATION, Shared};
use crate::access::{ClientCertificate, Method, Visitor};
use crate::wire::{Framed, Frontend};

const SCRAM: &str = "SCRAM-SHA-256";
const SCRAM_PLUS: &str = "SCRAM-SHA-256-PLUS";

/// What is known of a client before it says who it is.
pub(super) struct Channel {
    pub address: IpAddr,
    pub is_encrypted: bool,
    /// The user of the certificate that it has shown; empty if that names none.
    pub certified: Option<String>,
    /// The channel binding of the certificate that the node has shown, which a reload may have replaced since.
    pub end_point: Option<Vec<u8>>,
}

/// What a client that the rules do not reject must still prove.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Proof {
    /// It is trusted, or its certificate suffices.
    Nothing,
    Password,
    Scram,
}

/// Applies the authentication rules, for the SQL port and for the console. `certified` is the certificate's user.
///
/// # Errors
/// 28000 when no password would help.
pub(crate) fn required_proof(
    shared: &Shared,
    visitor: Visitor<'_>,
    certified: Option<&str>,
) -> Result<Proof, SqlError> {
    let Visitor { address, is_encrypted, database, user } = visitor;
    let is_certified = certified == Some(user);
    let refused = |message: String| Err(SqlError::new(code::INVALID_AUTHORIZATION_SPECIFICATION, message));
    let whom = || {
        format!(
            "host \"{address}\", user \"{user}\", database \"{database}\", {}",
            if is_encrypted { "SSL encryption" } else { "no encryption" }
        )
    };

    let requirement = shared.access.rules().requirement(visitor, |role| shared.sql.is_member(user, role));
    let lacks_certificate = match requirement.and_then(|requirement| requirement.certificate) {
        Some(ClientCertificate::VerifyCa) => certified.is_none(),
        Some(ClientCertificate::VerifyFull) => !is_certified,
        None => false,
    };
    if lacks_certificate {
        return refused(format!("connection requires a valid client certificate for user \"{user}\""));
    }

    match requirement.map(|requirement| requirement.method) {
        None => refused(format!("no authentication rule for {}", whom())),
        Some(Method::Reject) => refused(format!("an authentication rule rejects the connection for {}", whom())),
        Some(Method::Trust) => Ok(Proof::Nothing),
        Some(Method::Certificate | Method::CertificateOrScram) if is_certified => Ok(Proof::Nothing),
        Some(Method::Certificate) => refused(format!("certificate authentication failed for user \"{user}\"")),
        Some(Method::Password) => Ok(Proof::Password),
        Some(Method::Scram | Method::CertificateOrScram) => Ok(Proof::Scram),
    }
}

/// The user's password verifier, or one that matches nothing.
pub(crate) fn verifier(shared: &Shared, user: &str) -> Verifier {
    shared.sql.password_of(user).unwrap_or_else(|| Verifier::unmatchable(&shared.access.secret, user))
}

pub(crate) fn wrong_password(user: &str) -> SqlError {
    SqlError::new(code::INVALID_PASSWORD, format!("password authentication failed for user \"{user}\""))
}

/// Returns once the client has shown that it is the user it says. `false`: it has left, as psql does to ask for a password.
pub(super) async fn authenticate<S>(
    framed: &mut Framed<S>,
    shared: &Shared,
    channel: &Channel,
    params: &SessionParams,
) -> Result<bool, SqlError>
where
    S: AsyncRead + AsyncWrite + Unpin,
{
    let SessionParams { user, database, .. } = params;
    let visitor = Visitor { address: channel.address, is_encrypted: channel.is_encrypted, database, user };
    let is_proved = match required_proof(shared, visitor, channel.certified.as_deref())? {
        Proof::Nothing => return Ok(true),
        Proof::Password => {
            let password = ask(framed, Authentication::CleartextPassword).await?;
            let matches = |password: &[u8]| verifier(shared, user).matches(password);
            password.map(|password| password.strip_suffix(&[0]).is_some_and(matches))
        }
        Proof::Scram => scram(framed, &verifier(shared, user), channel.end_point.as_deref()).await?,
    };
    match is_proved {
        Some(false) => Err(wrong_password(user)),
        proved => Ok(proved.is_some()),
    }
}

/// The client's answer to a request; none if it has left.
async fn ask<S: AsyncRead + AsyncWrite + Unpin>(
    framed: &mut Framed<S>,
    request: Authentication,
) -> Result<Option<Bytes>, SqlError> {
    framed.send(&request);
    if framed.flush().await.is_err() {
        return Ok(None);
    }
    match framed.read_small().await {
        Ok(Some(Frontend::Password(answer))) => Ok(Some(answer)),
        Ok(None | Some(Frontend::Terminate)) | Err(crate::wire::WireError::Io(_)) => Ok(None),
        _ => Err(SqlError::new(PROTOCOL_VIOLATION, "expected a password message")),
    }
}

/// Whether the client knows the password; none if it has left.
async fn scram<S>(
    framed: &mut Framed<S>,
    verifier: &Verifier,
    end_point: Option<&[u8]>,
) -> Result<Option<bool>, SqlError>
where
    S: AsyncRead + AsyncWrite + Unpin,
{
    let malformed =
        || SqlError::new(PROTOCOL_VIOLATION, "malformed SCRAM message, or a channel binding that does not fit");
    let mechanisms = end_point.map(|_| SCRAM_PLUS).into_iter().chain([SCRAM]).map(str::to_owned).collect();
    let Some(first) = ask(framed, Authentication::SASL(mechanisms)).await? else { return Ok(None) };
    let (binding, bare, own_nonce) = first_message(&first, end_point).ok_or_else(malformed)?;
    let nonce = format!("{own_nonce}{}", BASE64.encode(random_bytes::<18>()?));
    let challenge = verifier.challenge(&nonce);
    let Some(last) = ask(framed, Authentication::SASLContinue(challenge.clone().into())).await? else {
        return Ok(None);
    };
    let (signed, proof) = str::from_utf8(&last).ok().and_then(|last| last.rsplit_once(",p=")).ok_or_else(malformed)?;
    if !signed.split(',').take(2).eq([format!("c={}", BASE64.encode(binding)), format!("r={nonce}")]) {
        return Err(malformed());
    }
    let answer = verifier.answer(&format!("{bare},{challenge},{signed}"), proof);
    Ok(Some(answer.map(|answer| framed.send(&Authentication::SASLFinal(answer.into()))).is_some()))
}

/// Reads SASLInitialResponse: what the client's last message has to bind, its first without the header, and its nonce.
fn first_message<'m>(message: &'m [u8], end_point: Option<&[u8]>) -> Option<(Vec<u8>, &'m str, &'m str)> {
    let (mechanism, rest) = message.split_at(message.iter().position(|byte| *byte == 0)?);
    // Behind the end of the name, and the length.
    let (flag, bare) = str::from_utf8(rest.get(5..)?).ok()?.split_once(",,")?;
    let bound = match (str::from_utf8(mechanism).ok()?, flag, end_point) {
        (SCRAM_PLUS, "p=tls-server-end-point", Some(end_point)) => end_point,
        // With `y` it says that it would have bound: if that was offered, somebody has taken the offer away.
        (SCRAM, "n", _) | (SCRAM, "y", None) => &[],
        _ => return None,
    };
    let mut attributes = bare.split(',');
    let nonce = attributes.next()?.strip_prefix("n=").and(attributes.next()?.strip_prefix("r="))?;
    Some(([flag.as_bytes(), b",,", bound].concat(), bare, nonce))
}

#[cfg(test)]
mod tests {
    use super::first_message;

    #[test]
    fn a_client_that_was_talked_out_of_binding_is_refused() {
        let binding = |text: &str, end_point| first_message(text.as_bytes(), end_point).map(|(binding, ..)| binding);
        assert_eq!(binding("SCRAM-SHA-256\0....y,,n=,r=abc", None).unwrap(), b"y,,");
        assert_eq!(binding("SCRAM-SHA-256\0....y,,n=,r=abc", Some(b"hash")), None);
        assert_eq!(binding("SCRAM-SHA-256-PLUS\0....n,,n=,r=abc", Some(b"hash")), None);
        assert_eq!(
            binding("SCRAM-SHA-256-PLUS\0....p=tls-server-end-point,,n=,r=abc", Some(b"hash")).unwrap(),
            b"p=tls-server-end-point,,hash"
        );
        assert_eq!(binding("SCRAM-SHA-256\0....n,,m=more,n=,r=abc", None), None);
    }
}
