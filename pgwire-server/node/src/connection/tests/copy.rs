//! COPY FROM: line ends, encodings and options, wherever the messages are cut.

use super::{Client, in_runtime, node};

const TABLE: &str = "CREATE TABLE t (id serial PRIMARY KEY, a text)";

/// Returns the command tag or the error.
async fn copy(client: &mut Client, options: &str, data: &[u8], message_bytes: usize) -> String {
    client.query(&format!("DELETE FROM t; COPY t (a) FROM STDIN ({options})")).await;
    for chunk in data.chunks(message_bytes) {
        client.send(b'd', chunk).await;
    }
    client.send(b'c', b"").await;
    let heard = client.until(b'Z').await;
    heard[heard.len() - 2].clone()
}

#[test]
fn line_ends_and_byte_order_marks_are_read() {
    let cases: [(&str, &str, &[&str]); 11] = [
        ("FORMAT csv, HEADER", "name\rcat\rhen\r", &["cat", "hen"]),
        ("HEADER", "name\rcat\rhen", &["cat", "hen"]),
        ("FORMAT text", "a\r\nb\nc\r\n", &["a", "b", "c"]),
        ("FORMAT text", "a\rb", &["a", "b"]),
        ("FORMAT text", "a\r\\.\rb\r", &["a"]),
        ("FORMAT text", "a\\\nb\\\r\nc\\\\\n", &["a\nb\r", "c\\"]),
        ("FORMAT csv", "\"a\nb\"\r\"c\r\"\r", &["a\nb", "c\r"]),
        ("FORMAT csv, ESCAPE '!'", "\"a!\"\r\"\nb", &["a\"\r", "b"]),
        ("FORMAT csv, HEADER 'match'", "\u{feff}\"a\"\r\n\u{feff}b\r\n", &["\u{feff}b"]),
        ("FORMAT text", "\u{feff}", &[]),
        ("ENCODING 'latin1'", "\u{feff}\n", &["ï»¿"]),
    ];
    in_runtime(async {
        let shared = node(64 << 20).await;
        let mut client = Client::connect(&shared).await;
        client.ask(TABLE).await;

        for (options, data, rows) in cases {
            for message_bytes in [1, 2, 3, 100] {
                let tag = copy(&mut client, options, data.as_bytes(), message_bytes).await;
                assert_eq!(tag, format!("COPY {}", rows.len()), "{data:?} by {message_bytes}");
                client.query("SELECT a FROM t ORDER BY id").await;
                assert_eq!(client.values().await, rows, "{data:?} by {message_bytes}");
            }
        }
    });
}

#[test]
fn unreadable_data_and_ambiguous_options_are_rejected() {
    let cases: [(&str, &[u8], &str); 12] = [
        ("HEADER", b"\xff\xfea\0\n\0b\0", "22021"),
        ("HEADER", b"\0a\0\n", "22021"),
        ("HEADER", b"\xff\xfe\0\0a\0\0\0", "22021"),
        ("HEADER", b"\xfe\xff", "22021"),
        ("HEADER", b"\x1f\x8b\x08\0 gzip", "22021"),
        ("HEADER", b"a\nb\rc\r", "22P04"),
        ("FORMAT csv", b"a\rb\nc\r", "22P04"),
        ("QUOTE '|'", b"", "0A000"),
        ("ESCAPE '|'", b"", "0A000"),
        ("DELIMITER 'n'", b"", "22023"),
        ("FORMAT csv, QUOTE ','", b"", "22023"),
        ("FORMAT csv, NULL 'a,b'", b"", "0A000"),
    ];
    in_runtime(async {
        let shared = node(64 << 20).await;
        let mut client = Client::connect(&shared).await;
        client.ask(TABLE).await;

        for (options, data, code) in cases {
            for message_bytes in [1, 100] {
                let error = copy(&mut client, options, data, message_bytes).await;
                assert_eq!(error, format!("ERROR {code}"), "{options}: {data:?}");
            }
        }
    });
}

#[test]
fn a_value_that_starts_like_a_byte_order_mark_survives_a_dump() {
    in_runtime(async {
        let shared = node(64 << 20).await;
        let mut client = Client::connect(&shared).await;
        client.ask(TABLE).await;

        for options in ["FORMAT text", "FORMAT csv"] {
            client.query(&format!("COPY (SELECT '\u{feff}a') TO STDOUT ({options})")).await;
            client.until(b'H').await;
            let (_, line) = client.message().await.expect("a row");
            client.until(b'Z').await;

            copy(&mut client, options, &line, 100).await;
            client.query("SELECT a FROM t").await;
            assert_eq!(client.values().await, ["\u{feff}a"], "{options}");
        }
    });
}

#[test]
fn values_far_larger_than_their_text_are_loaded_in_several_batches() {
    in_runtime(async {
        let shared = node(16 << 20).await;
        let mut client = Client::connect(&shared).await;
        client.ask("CREATE TABLE t (id serial PRIMARY KEY, a int[])").await;

        // About 1 MB of text, and more than the whole budget once it is parsed.
        let lines: Vec<String> = (1..=600).map(|first| format!("{{{first}{}}}", ",1".repeat(1_000))).collect();
        assert_eq!(copy(&mut client, "FORMAT text", lines.join("\n").as_bytes(), 8 << 10).await, "COPY 600");
        client.query("SELECT count(*) FROM t WHERE a[1] = id").await;
        assert_eq!(client.values().await, ["600"]);
    });
}
