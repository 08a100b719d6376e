//! Golden bytes of the notification queue.

use super::*;

#[test]
fn notifications() {
    let mut golden = golden::open!("notifications");

    golden.bytes("head key", notifications_key(HEAD));
    golden.bytes("tail key", notifications_key(TAIL));
    golden.bytes("pending key", pending_key(Timestamp::new(300, 2), &[7; 16]));
    let key = golden.bytes("entry key", entry_key(300));
    assert_eq!(decode_position(&key[notifications_key(ENTRIES).len()..]).unwrap(), 300);

    let message = |payload: &str| Message { channel: "jobs".to_owned(), payload: payload.to_owned() };
    let messages = [&message("é"), &message("")];
    let entry = decode(300, golden.bytes("entry", encode(5, 77, &mut messages.iter().peekable()))).unwrap();

    let notification =
        |message: &Message| Arc::new(Notification { backend_pid: 77, message: message.clone(), position: 300 });
    assert_eq!(entry.database_id, 5);
    assert_eq!(entry.notifications, messages.map(notification));
}
