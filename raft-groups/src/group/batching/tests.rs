use super::super::types::{Command, Vote, log_id};
use super::*;
use crate::LogPosition;

/// Offers appends a millisecond apart, each as its command, if any, and its commit index, to a follower that has answered up to an
/// entry and takes 2 ms. Tells when how many entries were sent, and with which commit index.
async fn sent(offered: &[(&'static str, u64)], matched: u64, batching: &NodeBatching) -> Vec<(u128, usize, u64)> {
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
    let (begun, follower) = (Instant::now(), Follower::new(NodeId(2), batching.clone()));
    follower.answered(id(matched), Duration::from_millis(2));
    batched(Box::pin(paced.chain(stream::pending())), follower, |command| command == b"split")
        .map(|append| (begun.elapsed().as_millis(), append.entries.len(), append.leader_commit.unwrap().index))
        .take_until(tokio::time::sleep(10 * DELAY))
        .collect()
        .await
}

fn known_as_spare() -> NodeBatching {
    NodeBatching(Arc::new(Mutex::new(Choices { spare: Some(NodeId(2)), due: None })))
}

#[tokio::test(start_paused = true)]
async fn one_that_is_needed_gets_entries_at_once_and_the_commit_index_after_a_pause() {
    let offered = [("put", 0), ("", 1), ("put", 1), ("", 2)];
    assert_eq!(sent(&offered, 9, &known_as_spare()).await, [(1, 1, 0), (3, 1, 0), (52, 0, 2)]);
}

#[tokio::test(start_paused = true)]
async fn the_commit_index_of_an_urgent_command_goes_at_once() {
    let offered = [("split", 0), ("put", 0), ("", 1), ("", 2)];
    assert_eq!(sent(&offered, 9, &NodeBatching::default()).await, [(1, 1, 0), (2, 1, 0), (3, 0, 1), (54, 0, 2)]);
}

#[tokio::test(start_paused = true)]
async fn one_that_is_late_again_and_again_gets_what_others_commit_in_one_message() {
    let offered: Vec<_> = (0..9).map(|committed| ("put", committed)).chain([("", 9)]).collect();
    let batching = NodeBatching::default();
    assert_eq!(sent(&offered, 0, &batching).await[4..], [(5, 1, 0), (56, 4, 9)]);
    assert_eq!(sent(&offered, 0, &batching).await, [(1, 1, 0), (52, 8, 9)], "the next group knows");
}

#[tokio::test(start_paused = true)]
async fn a_spare_one_is_needed_again_when_the_others_do_not_commit() {
    let offered = [[("put", 0)].as_slice(), &[("put", 1); 12]].concat();
    assert_eq!(sent(&offered, 0, &known_as_spare()).await, [(1, 1, 0), (11, 10, 0), (12, 1, 0), (13, 1, 0)]);
}

#[tokio::test(start_paused = true)]
async fn a_follower_is_not_judged_by_the_entries_that_were_held_back_from_it() {
    let offered = [[("put", 0)].as_slice(), &[("put", 1); 11], &[("put", 2)]].concat();
    assert_eq!(sent(&offered, 0, &known_as_spare()).await.last(), Some(&(13, 1, 0)));
}

#[tokio::test(start_paused = true)]
async fn an_urgent_command_takes_along_what_was_held_back() {
    let offered = [("put", 0), ("put", 1), ("split", 2), ("", 3)];
    assert_eq!(sent(&offered, 0, &known_as_spare()).await, [(1, 1, 0), (3, 2, 2), (4, 0, 3)]);
}

#[tokio::test(start_paused = true)]
async fn the_groups_of_a_node_send_what_they_hold_at_the_same_moment() {
    let (offered, batching) = ([("put", 0), ("put", 1), ("", 2)], known_as_spare());
    let later = async {
        tokio::time::sleep(Duration::from_millis(20)).await;
        sent(&offered, 0, &batching).await
    };
    let (first, later) = tokio::join!(sent(&offered, 0, &batching), later);
    assert_eq!((first[1], later[1]), ((52, 1, 2), (32, 1, 2)));
}
