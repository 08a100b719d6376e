//! Orders to suffer, from tests.

use std::num::NonZeroU64;
use std::time::Duration;

use axum::extract::{RawQuery, Request, State};
use axum::http::{StatusCode, header};
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};
use raft_groups::NodeId;
use ring::digest::{SHA256, digest};

use super::HttpState;
use crate::faults::{Hooks, LinkFault};

type Answer = (StatusCode, &'static str);

/// Refuses a request without the node's token. Comparing digests keeps the time from revealing a part of it.
pub(super) async fn authorize(State(state): State<HttpState>, request: Request, next: Next) -> Response {
    let given =
        request.headers().get(header::AUTHORIZATION).and_then(|value| value.as_bytes().strip_prefix(b"Bearer "));
    let differs =
        |token: &str| digest(&SHA256, token.as_bytes()).as_ref() != digest(&SHA256, given.unwrap_or_default()).as_ref();
    if state.faults_token.as_deref().is_some_and(differs) {
        return (StatusCode::UNAUTHORIZED, "the fault hooks need their token\n").into_response();
    }
    next.run(request).await
}

/// `POST /faults/link?node=2&delay_us=1000&cut=true&bytes_per_second=62500`: the link from here to a node. Omitted
/// faults are lifted.
pub(super) async fn set_link(State(state): State<HttpState>, RawQuery(query): RawQuery) -> Answer {
    let expected =
        "expected ?node=<node ID>&delay_us=<microseconds>&cut=<true or false>&bytes_per_second=<1 or more>\n";
    obey(&state, query, expected, |hooks, query| {
        let (mut node, mut fault) = (None, LinkFault::default());
        let mut bytes_per_second = None;
        for (name, value) in pairs(query) {
            match name {
                "node" => node = Some(NodeId(value.parse().ok()?)),
                "delay_us" => fault.delay = Duration::from_micros(value.parse().ok()?),
                "bytes_per_second" => bytes_per_second = Some(value.parse::<NonZeroU64>().ok()?.get()),
                "cut" => fault.cut = value.parse().ok()?,
                _ => return None,
            }
        }
        hooks.links.set(node?, fault);
        hooks.throttle.set(node?, bytes_per_second);
        Some(())
    })
}

/// `POST /faults/clock?offset_us=-3000`: by how much the clock reads more than it should.
pub(super) async fn set_clock(State(state): State<HttpState>, RawQuery(query): RawQuery) -> Answer {
    obey(&state, query, "expected ?offset_us=<microseconds, may be negative>\n", |hooks, query| {
        let offset_us: i64 = only(query, "offset_us")?.parse().ok()?;
        hooks.clock.set_offset_ns(offset_us.checked_mul(1_000)?);
        Some(())
    })
}

/// `POST /faults/disk?sync_delay_us=20000`: by how much each sync of the log takes longer.
pub(super) async fn set_disk(State(state): State<HttpState>, RawQuery(query): RawQuery) -> Answer {
    obey(&state, query, "expected ?sync_delay_us=<microseconds>\n", |hooks, query| {
        hooks.disk.set_sync_delay_us(only(query, "sync_delay_us")?.parse().ok()?);
        Some(())
    })
}

/// `POST /faults/engine?stalled=true`: whether writes and syncs of the storage engine hang.
pub(super) async fn set_engine(State(state): State<HttpState>, RawQuery(query): RawQuery) -> Answer {
    obey(&state, query, "expected ?stalled=<true or false>\n", |hooks, query| {
        hooks.engine.set_stalled(only(query, "stalled")?.parse().ok()?);
        Some(())
    })
}

fn obey(
    state: &HttpState,
    query: Option<String>,
    expected: &'static str,
    order: impl Fn(&Hooks, &str) -> Option<()>,
) -> Answer {
    let Some(hooks) = &state.faults else { return (StatusCode::FORBIDDEN, "fault hooks are switched off\n") };
    match order(hooks, query.as_deref().unwrap_or_default()) {
        Some(()) => (StatusCode::OK, "ok\n"),
        None => (StatusCode::BAD_REQUEST, expected),
    }
}

fn pairs(query: &str) -> impl Iterator<Item = (&str, &str)> {
    query.split('&').filter_map(|pair| pair.split_once('='))
}

/// The value of a query that names one thing.
fn only<'q>(query: &'q str, wanted: &str) -> Option<&'q str> {
    query.split_once('=').filter(|(name, _)| *name == wanted).map(|(_, value)| value)
}
