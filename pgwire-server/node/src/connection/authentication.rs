//! A client shows who it is: by its certificate, its password or a token.
//!
//! It is never told whether a role exists, has a password, or has one that has run out: all of these go and end as a wrong password does.
//!
//! Source: the PostgreSQL manual, "SASL Authentication"; RFC 5802; RFC 7628.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use base64::Engine;
use base64::engine::general_purpose::STANDARD as BASE64;
use bytes::Bytes;
use pgwire::messages::startup::Authentication;
use sql::password::{Verifier, random_bytes};
use sql::{SessionParams, SqlError, code};
use tokio::io::{AsyncRead, AsyncWrite};

use super::{PROTOCOL_VIOLATION, Shared};
use crate::access::{ClientCertificate, Issuer, Method, Visitor};
use crate::wire::{Framed, Frontend};

const SCRAM: &str = "SCRAM-SHA-256";
const SCRAM_PLUS: &str = "SCRAM-SHA-256-PLUS";
const OAUTHBEARER: &str = "OAUTHBEARER";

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
pub(crate) enum Proof {
    /// It is trusted.
    Nothing,
    /// Its certificate suffices.
    Certificate,
    Password,
    Scram,
    /// A token in place of a password.
    Jwt(Arc<Issuer>),
    OAuth(Arc<Issuer>),
}

impl Proof {
    /// The value of `system_user` after this proof.
    pub(crate) fn identity(&self, user: &str) -> Option<String> {
        let method = match self {
            Proof::Nothing => return None,
            Proof::Certificate => "cert",
            Proof::Password => "password",
            Proof::Scram => "scram-sha-256",
            Proof::Jwt(_) => "jwt",
            Proof::OAuth(_) => "oauth",
        };
        Some(format!("{method}:{user}"))
    }

    /// Records the outcome of an attempt, and returns how long the client must not learn it.
    pub(crate) fn delay(&self, shared: &Shared, address: IpAddr, user: &str, has_failed: bool) -> Duration {
        let can_be_guessed = matches!(self, Proof::Password | Proof::Scram);
        if can_be_guessed || has_failed {
            shared.access.throttle.record(address, user, has_failed)
        } else {
            Duration::ZERO
        }
    }
}

/// The outcome of an exchange, of which nothing has been sent yet. A success may have a last message.
type Verdict = Result<Option<Authentication>, SqlError>;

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

    let Some(requirement) = shared.access.rules().requirement(visitor, |role| shared.sql.is_member(user, role)) else {
        return refused(format!("no authentication rule for {}", whom()));
    };
    let lacks_certificate = match requirement.certificate {
        Some(ClientCertificate::VerifyCa) => certified.is_none(),
        Some(ClientCertificate::VerifyFull) => !is_certified,
        None => false,
    };
    if lacks_certificate {
        return refused(format!("connection requires a valid client certificate for user \"{user}\""));
    }

    let issuer = || requirement.issuer.clone().ok_or_else(|| SqlError::internal("the rule has no issuer"));
    match requirement.method {
        Method::Reject => refused(format!("an authentication rule rejects the connection for {}", whom())),
        Method::Trust => Ok(Proof::Nothing),
        Method::Certificate | Method::CertificateOrScram if is_certified => Ok(Proof::Certificate),
        Method::Certificate => refused(format!("certificate authentication failed for user \"{user}\"")),
        Method::Password => Ok(Proof::Password),
        Method::Scram | Method::CertificateOrScram => Ok(Proof::Scram),
        Method::Jwt => issuer().map(Proof::Jwt),
        Method::OAuth => issuer().map(Proof::OAuth),
    }
}

/// The user's password verifier, or one that matches nothing.
pub(crate) fn verifier(shared: &Shared, user: &str) -> Verifier {
    shared.sql.password_of(user).unwrap_or_else(|| Verifier::unmatchable(&shared.access.secret, user))
}

pub(crate) fn wrong_password(user: &str) -> SqlError {
    SqlError::new(code::INVALID_PASSWORD, format!("password authentication failed for user \"{user}\""))
}

/// # Errors
/// 28P01 unless the token lets its bearer log in as `user`.
pub(crate) async fn check_token(shared: &Shared, issuer: &Issuer, token: &[u8], user: &str) -> Result<(), SqlError> {
    issuer.verify(token, user, &shared.tasks).await.map_err(|reason| wrong_token(user, &reason))
}

fn wrong_token(user: &str, reason: &str) -> SqlError {
    SqlError::new(code::INVALID_PASSWORD, format!("token authentication failed for user \"{user}\": {reason}"))
}

/// Returns once the client has shown that it is the user it says. `None`: it has left, as psql does to ask for a password.
pub(super) async fn authenticate<S>(
    framed: &mut Framed<S>,
    shared: &Shared,
    channel: &Channel,
    params: &SessionParams,
) -> Result<Option<Proof>, SqlError>
where
    S: AsyncRead + AsyncWrite + Unpin,
{
    let SessionParams { user, database, .. } = params;
    let visitor = Visitor { address: channel.address, is_encrypted: channel.is_encrypted, database, user };
    let proof = required_proof(shared, visitor, channel.certified.as_deref())?;
    let verdict: Option<Verdict> = match &proof {
        Proof::Nothing | Proof::Certificate => return Ok(Some(proof)),
        Proof::Password => ask(framed, Authentication::CleartextPassword).await?.map(|password| {
            let matches = password.strip_suffix(&[0]).is_some_and(|password| verifier(shared, user).matches(password));
            if matches { Ok(None) } else { Err(wrong_password(user)) }
        }),
        Proof::Scram => scram(framed, &verifier(shared, user), user, channel.end_point.as_deref()).await?,
        Proof::Jwt(issuer) => {
            let Some(answer) = ask(framed, Authentication::CleartextPassword).await? else { return Ok(None) };
            let token = answer.strip_suffix(&[0]).unwrap_or_default();
            Some(check_token(shared, issuer, token, user).await.map(|()| None))
        }
        Proof::OAuth(issuer) => oauth(framed, shared, issuer, user).await?,
    };
    let Some(verdict) = verdict else { return Ok(None) };

    withhold(framed, proof.delay(shared, channel.address, user, verdict.is_err())).await?;
    if let Some(last) = verdict? {
        framed.send(&last);
    }
    Ok(Some(proof))
}

/// Waits before a verdict. A client that leaves or is evicted frees its socket at once, and never learns the verdict.
async fn withhold<S: AsyncRead + AsyncWrite + Unpin>(framed: &mut Framed<S>, delay: Duration) -> Result<(), SqlError> {
    if delay.is_zero() || tokio::time::timeout(delay, framed.read_small()).await.is_err() {
        return Ok(());
    }
    let message = "the client did not wait for a log-in that was delayed after repeated failures";
    Err(SqlError::new(code::INVALID_AUTHORIZATION_SPECIFICATION, message))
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

/// Whether the client has a valid token; none if it has left.
async fn oauth<S>(
    framed: &mut Framed<S>,
    shared: &Shared,
    issuer: &Issuer,
    user: &str,
) -> Result<Option<Verdict>, SqlError>
where
    S: AsyncRead + AsyncWrite + Unpin,
{
    let Some(first) = ask(framed, Authentication::SASL(vec![OAUTHBEARER.to_owned()])).await? else { return Ok(None) };
    let token =
        bearer_token(&first).ok_or_else(|| SqlError::new(PROTOCOL_VIOLATION, "malformed OAUTHBEARER message"))?;
    let challenge = || Authentication::SASLContinue(issuer.challenge().into());

    // A client connects once without a token to learn the issuer. That is not counted as a failure.
    if token.is_empty() {
        ask(framed, challenge()).await?;
        return Err(wrong_token(user, "the client sent no token"));
    }

    let checked = check_token(shared, issuer, token.as_bytes(), user).await;
    if checked.is_err() {
        ask(framed, challenge()).await?;
    }
    Ok(Some(checked.map(|()| None)))
}

/// The token in a SASLInitialResponse, which may be empty.
fn bearer_token(message: &[u8]) -> Option<&str> {
    // Four bytes of length follow the mechanism's name.
    let response = message.strip_prefix(OAUTHBEARER.as_bytes())?.strip_prefix(&[0])?.get(4..)?;
    let pairs = str::from_utf8(response).ok()?.strip_prefix(['n', 'y'])?.strip_prefix(",,\x01")?;
    let value = pairs.strip_suffix("\x01\x01")?.split('\x01').find_map(|pair| pair.strip_prefix("auth="))?;

    match value.split_once(' ') {
        Some((scheme, token)) => scheme.eq_ignore_ascii_case("Bearer").then_some(token),
        None => value.is_empty().then_some(value),
    }
}

/// Whether the client knows the password; none if it has left.
async fn scram<S>(
    framed: &mut Framed<S>,
    verifier: &Verifier,
    user: &str,
    end_point: Option<&[u8]>,
) -> Result<Option<Verdict>, SqlError>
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
    Ok(Some(answer.map(|answer| Some(Authentication::SASLFinal(answer.into()))).ok_or_else(|| wrong_password(user))))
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
