//! Console sessions. They are held in one node's memory, so that logging in needs no quorum.

use std::collections::BTreeMap;
use std::time::Duration;

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use parking_lot::Mutex;
use ring::digest::{SHA256, digest};
use ring::rand::{SecureRandom, SystemRandom};
use tokio::time::Instant;

use crate::backend::Identity;
use crate::error::Error;

const LIFETIME: Duration = Duration::from_secs(12 * 3600);
const IDLE_TIMEOUT: Duration = Duration::from_secs(30 * 60);
/// The limit is per user, so that one user cannot log out another.
const SESSIONS_PER_USER: usize = 64;

/// Sessions by the hash of their token, so that the time of a lookup reveals nothing about a token.
#[derive(Default)]
pub(crate) struct Sessions(Mutex<BTreeMap<Vec<u8>, Session>>);

struct Session {
    identity: Identity,
    opened: Instant,
    last_used: Instant,
}

impl Session {
    fn is_valid(&self) -> bool {
        self.opened.elapsed() < LIFETIME && self.last_used.elapsed() < IDLE_TIMEOUT
    }
}

impl Sessions {
    /// Returns the new session's token. At the limit, the user's least recently used session ends.
    pub fn open(&self, identity: Identity) -> Result<String, Error> {
        let mut secret = [0; 32];
        let filled = SystemRandom::new().fill(&mut secret);
        filled.map_err(|_| Error::Unavailable("could not generate a session token".to_owned()))?;
        let token = URL_SAFE_NO_PAD.encode(secret);

        let mut sessions = self.0.lock();
        sessions.retain(|_, session| session.is_valid());
        let own = sessions.iter().filter(|(_, session)| session.identity.user == identity.user);
        let is_full = own.clone().count() >= SESSIONS_PER_USER;
        let oldest = own.min_by_key(|(_, session)| session.last_used).map(|(key, _)| key.clone());
        if is_full && let Some(oldest) = oldest {
            sessions.remove(&oldest);
        }

        let now = Instant::now();
        sessions.insert(key(&token), Session { identity, opened: now, last_used: now });
        Ok(token)
    }

    /// The identity of a valid session, whose idle time starts again.
    pub fn resume(&self, token: &str) -> Option<Identity> {
        let mut sessions = self.0.lock();
        let session = sessions.get_mut(&key(token)).filter(|session| session.is_valid())?;
        session.last_used = Instant::now();
        Some(session.identity.clone())
    }

    pub fn close(&self, token: &str) {
        self.0.lock().remove(&key(token));
    }
}

fn key(token: &str) -> Vec<u8> {
    digest(&SHA256, token.as_bytes()).as_ref().to_vec()
}

#[cfg(test)]
mod tests;
