use std::io::{BufRead, BufReader};

use super::*;

#[test]
fn a_blocked_output_blocks_no_caller_and_keeps_the_oldest_lines() {
    let (reader, writer) = std::io::pipe().unwrap();
    let output = Output::start(writer);
    for number in 0..1_000 {
        output.write(&format!("{number:16000}\n"));
    }
    let kept = output.state.lock().queued_lines;
    assert!((200..1_000).contains(&kept), "{kept}");

    for (number, line) in (0..kept).zip(BufReader::new(reader).lines()) {
        assert_eq!(line.unwrap().trim(), number.to_string());
    }
}
