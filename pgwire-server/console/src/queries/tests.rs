//! Validation of the arguments that come from the browser.

use super::*;

const TRACE_ID: &str = "0123456789abcdef0123456789ABCDEF";

#[test]
fn a_trace_id_is_exactly_32_hex_digits() {
    assert_eq!(statement("trace", TRACE_ID).unwrap(), format!("SHOW TRACE '{TRACE_ID}'"));

    let short = &TRACE_ID[1..];
    let malformed = [
        String::new(),
        short.to_owned(),
        format!("{TRACE_ID}0"),
        format!("{TRACE_ID}\n"),
        format!("{short}g"),
        format!("{short}'"),
        format!("+{short}"),
        "é".repeat(16),
    ];
    for argument in malformed {
        assert!(matches!(statement("trace", &argument), Err(Error::Invalid(_))), "{argument:?} was accepted");
    }
}
