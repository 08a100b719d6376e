//! Expiry and eviction of sessions, in virtual time.

use tokio::time::advance;

use super::*;

fn open(sessions: &Sessions, user: &str) -> String {
    sessions.open(Identity { user: user.to_owned(), database: "postgres".to_owned(), credential: None }).unwrap()
}

#[tokio::test(start_paused = true)]
async fn sessions_expire_when_idle_and_when_old() {
    let sessions = Sessions::default();
    let idle = open(&sessions, "alice");
    advance(IDLE_TIMEOUT).await;
    assert!(sessions.resume(&idle).is_none());

    let busy = open(&sessions, "alice");
    for _ in 0..LIFETIME.as_secs() / 60 {
        assert!(sessions.resume(&busy).is_some());
        advance(Duration::from_secs(60)).await;
    }
    assert!(sessions.resume(&busy).is_none());
}

#[tokio::test(start_paused = true)]
async fn a_user_evicts_only_their_own_sessions() {
    let sessions = Sessions::default();
    let [alice, bob] = ["alice", "bob"].map(|user| open(&sessions, user));
    advance(Duration::from_secs(1)).await;

    for _ in 0..SESSIONS_PER_USER {
        open(&sessions, "bob");
    }
    assert!(sessions.resume(&alice).is_some());
    assert!(sessions.resume(&bob).is_none());
}
