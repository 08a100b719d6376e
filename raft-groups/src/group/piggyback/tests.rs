use super::super::types::{Command, Vote, log_id};
use super::*;
use crate::LogPosition;

/// Offers appends a millisecond apart, each as its command, if any, and its commit index. Tells when which commit index was sent.
async fn sent(offered: &[(&'static str, u64)]) -> Vec<(u128, u64)> {
    let (id, mut last) = (|index| log_id(LogPosition { term: 1, leader: 0, index }), 0);
    let appends = offered.iter().map(|(command, committed)| {
        let entry = Entry { log_id: id(last + 1), payload: EntryPayload::Normal(Command((*command).into())) };
        let (prev_log_id, entries) = (Some(id(last)), Vec::from_iter((!command.is_empty()).then_some(entry)));
        last += entries.len() as u64;
        Append { vote: Vote::new_committed(1, 1), prev_log_id, entries, leader_commit: Some(id(*committed)) }
    });
    let paced = stream::iter(appends).then(|append| async {
        tokio::time::sleep(Duration::from_millis(1)).await;
        append
    });
    let begun = Instant::now();
    piggybacked(Box::pin(paced.chain(stream::pending())), |command| command == b"split")
        .map(|append| (begun.elapsed().as_millis(), append.leader_commit.map_or(0, |committed| committed.index)))
        .take_until(tokio::time::sleep(10 * DELAY))
        .collect()
        .await
}

#[tokio::test(start_paused = true)]
async fn a_commit_index_goes_with_the_next_entry_or_after_a_pause() {
    assert_eq!(sent(&[("put", 0), ("", 1), ("put", 1), ("", 2)]).await, [(1, 0), (3, 1), (4 + DELAY.as_millis(), 2)]);
}

#[tokio::test(start_paused = true)]
async fn that_of_an_urgent_command_goes_at_once() {
    let offered = [("split", 0), ("put", 0), ("", 1), ("", 2)];
    assert_eq!(sent(&offered).await, [(1, 0), (2, 0), (3, 1), (4 + DELAY.as_millis(), 2)]);
}
