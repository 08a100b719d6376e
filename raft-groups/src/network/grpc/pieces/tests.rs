use futures::FutureExt;

use super::*;

/// One end of a stream, and the frames that it has sent.
fn end(has_pieces: bool) -> (Arc<Outbox>, Inbox, mpsc::Receiver<Frame>) {
    let (frames, sent) = mpsc::channel(64);
    let outbox = Outbox::new(frames, Tasks::on(tokio::runtime::Handle::current()), has_pieces);
    (outbox.clone(), Inbox::new(outbox, Content::Request), sent)
}

fn deliver(sent: &mut mpsc::Receiver<Frame>, inbox: &mut Inbox) {
    while let Ok(frame) = sent.try_recv() {
        assert!(!matches!(inbox.accept(frame).unwrap(), Arrival::Message(_)));
    }
}

fn large() -> Content {
    Content::Request(vec![7; 1 << 20].into())
}

#[tokio::test]
async fn an_abandoned_transfer_leaves_no_buffer_behind() {
    for who_gives_up in ["caller", "receiver", "stream"] {
        let (sender, mut sender_inbox, mut forward) = end(true);
        let (receiver, mut receiver_inbox, mut back) = end(true);
        let mut sending = Box::pin(sender.send(1, Timestamp::MIN, large()));
        assert_eq!(sending.as_mut().now_or_never(), None);
        deliver(&mut forward, &mut receiver_inbox);
        assert_eq!(receiver_inbox.partial.len(), 1);

        match who_gives_up {
            "caller" => drop(sending),
            "receiver" => {
                receiver.signal(1, Content::Cancel(()));
                deliver(&mut back, &mut sender_inbox);
                assert!(!sending.await);
            }
            _ => {
                drop(sender_inbox);
                assert!(!sending.await);
            }
        }

        deliver(&mut forward, &mut receiver_inbox);
        assert!(receiver_inbox.partial.is_empty() && sender.sending.lock().is_empty());
    }
}

#[tokio::test]
async fn an_old_peer_gets_whole_messages_and_no_signals() {
    let (outbox, _inbox, mut sent) = end(false);
    outbox.signal(1, Content::Progress(()));
    assert!(outbox.send(1, Timestamp::MIN, large()).await);
    assert!(sent.try_recv().unwrap().content == Some(large()));
}

#[tokio::test]
async fn a_piece_with_an_impossible_size_is_an_error() {
    for total_bytes in [2, MESSAGE_BYTES_MAX as u64 + 1, u64::MAX] {
        let content = Some(Content::Piece(Piece { total_bytes, data: "abc".into() }));
        assert!(end(true).1.accept(Frame { content, ..Frame::default() }).is_err());
    }
}
