use std::time::Duration;

use crate::recording::SPANS_MAX;
use crate::{Finished, Instrument, Trace, attach, field, inherited, is_recording, span};

async fn pause(ms: u64) {
    tokio::time::sleep(Duration::from_millis(ms)).await;
}

fn lines(Finished { spans, .. }: &Finished) -> Vec<String> {
    let line = |span: &crate::SpanRecord| {
        let parent = spans.iter().find(|parent| parent.id == span.parent_id).map_or("-", |parent| &parent.name);
        let fields = String::from_iter(span.attributes.iter().map(|field| format!(" {}={}", field.name, field.value)));
        let (start, duration) = (span.start_micros / 1_000, span.duration_micros / 1_000);
        format!("{} in {parent} on n{} at {start} for {duration}{fields}", span.name, span.node_id)
    };
    spans.iter().map(line).collect()
}

#[test]
fn fields_are_not_evaluated_outside_a_trace() {
    let _elsewhere = Trace::start(1);
    let mut evaluations = 0;
    let span = span!(
        "idle",
        field = {
            evaluations += 1;
            1
        }
    );
    assert!(span.is_none() && !is_recording());
    assert_eq!(evaluations, 0);
}

#[test]
fn recording_can_be_suspended() {
    let trace = Trace::start(1);
    trace.span().in_scope(|| {
        crate::suspended().in_scope(|| assert!(span!("hidden").is_none()));
        drop(span!("shown"));
    });
    assert_eq!(Vec::from_iter(trace.finish("root").spans.into_iter().map(|span| span.name)), ["root", "shown"]);
}

#[tokio::test(start_paused = true)]
async fn concurrent_traces_keep_their_own_spans() {
    let run = async |node_id: u64| {
        let trace = Trace::start(node_id);
        let work = async {
            let outer = span!("outer", node_id, late = field::Empty);
            async { pause(node_id).instrument(span!("inner", kind = "nap")).await }.instrument(outer.clone()).await;
            outer.record("late", true);
            drop(outer);
            pause(1).await;
        };
        work.instrument(trace.span()).await;
        lines(&trace.finish("root"))
    };

    let (first, second) = tokio::join!(run(2), run(5));
    assert_eq!(
        first,
        [
            "root in - on n2 at 0 for 3",
            "outer in root on n2 at 0 for 2 node_id=2 late=true",
            "inner in outer on n2 at 0 for 2 kind=nap"
        ]
    );
    assert_eq!(second[2..], ["inner in outer on n5 at 0 for 5 kind=nap"]);
}

#[tokio::test(start_paused = true)]
async fn background_work_lengthens_nothing_and_stops_recording_with_the_trace() {
    let trace = Trace::start(1);
    let carrier = trace.span().in_scope(|| span!("spawner").in_scope(inherited));
    let background = async {
        pause(2).instrument(span!("early")).await;
        pause(9).instrument(span!("unfinished")).await;
        is_recording()
    };
    let statement = async {
        pause(5).await;
        lines(&trace.finish("root"))
    };

    let (still_records, lines) = tokio::join!(background.instrument(carrier), statement);
    assert!(!still_records);
    assert_eq!(lines[1..], ["spawner in root on n1 at 0 for 0", "early in spawner on n1 at 0 for 2"]);
}

#[tokio::test(start_paused = true)]
async fn a_remote_trace_is_centred_in_its_request() {
    let trace = Trace::start(1);
    pause(1).await;
    let request = async {
        pause(1).await;
        let remote = Trace::start(2);
        pause(4).instrument(remote.span().in_scope(|| span!("wait"))).await;
        let answer = remote.finish("handler").spans;
        pause(5).await;
        attach(answer);
    };
    request.instrument(trace.span().in_scope(|| span!("request"))).await;

    assert_eq!(
        lines(&trace.finish("root"))[1..],
        [
            "request in root on n1 at 1 for 10",
            "handler in request on n2 at 4 for 4",
            "wait in handler on n2 at 4 for 4"
        ]
    );
}

#[tokio::test(start_paused = true)]
async fn a_large_trace_keeps_its_longest_spans() {
    let trace = Trace::start(1);
    let work = async {
        for step in 0..3 * SPANS_MAX {
            drop(span!("short"));
            if step % SPANS_MAX == 7 {
                pause(3).instrument(span!("long")).await;
            }
        }
    };
    work.instrument(trace.span()).await;

    let Finished { spans, omitted } = trace.finish("root");
    assert!(spans.len() <= SPANS_MAX);
    assert_eq!(spans.iter().filter(|span| span.name == "long").count(), 3);
    assert_eq!(spans.len() + omitted as usize, 1 + 3 + 3 * SPANS_MAX);
}
