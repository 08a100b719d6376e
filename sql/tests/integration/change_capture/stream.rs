//! Reads a slot through pgoutput, and prints each change on one line.

use std::collections::BTreeMap;

use bytes::Buf;
use sql::Session;
use sql::types::Datum;
use sql_error::SqlError;

use crate::support::run;

/// Longer values are printed as their lengths.
const SHOWN_BYTES_MAX: usize = 60;

/// The changes of a publication that the slot `s` has not sent yet, such as `update t (1, NULL) (2, a)`.
pub async fn changes(session: &mut Session, publication: &str) -> Result<Vec<String>, SqlError> {
    let options = format!("'proto_version', '1', 'publication_names', '{publication}', 'messages', 'true'");
    let query = format!("SELECT data FROM pg_logical_slot_get_binary_changes('s', NULL, NULL, {options})");

    let (mut names, mut lines) = (BTreeMap::new(), Vec::new());
    for row in Box::pin(run(session, &query)).await? {
        let Datum::Bytea(data) = &row[0] else { panic!("{row:?} is not a message") };
        lines.extend(describe(data, &mut names));
    }
    Ok(lines)
}

fn describe(mut data: &[u8], names: &mut BTreeMap<u32, String>) -> Option<String> {
    let verb = match data.get_u8() {
        b'I' => "insert",
        b'U' => "update",
        b'D' => "delete",
        b'R' => {
            let (id, _schema) = (data.get_u32(), string(&mut data));
            names.insert(id, string(&mut data));
            return None;
        }
        b'T' => {
            let (count, options) = (data.get_u32(), data.get_u8());
            let tables = Vec::from_iter((0..count).map(|_| names[&data.get_u32()].as_str()));
            return Some(format!("truncate {} with options {options}", tables.join(", ")));
        }
        b'M' => {
            let kind = if data.get_u8() == 1 { "message" } else { "immediate message" };
            let (_lsn, prefix, _length) = (data.get_u64(), string(&mut data), data.get_u32());
            return Some(format!("{kind} {prefix} {}", String::from_utf8_lossy(data)));
        }
        _ => return None,
    };

    let mut line = format!("{verb} {}", names[&data.get_u32()]);
    while data.has_remaining() {
        let (_kind, count) = (data.get_u8(), data.get_u16());
        let values = Vec::from_iter((0..count).map(|_| value(&mut data)));
        line = format!("{line} ({})", values.join(", "));
    }
    Some(line)
}

fn string(data: &mut &[u8]) -> String {
    let length = data.iter().position(|byte| *byte == 0).expect("a string is terminated");
    String::from_utf8_lossy(&data.copy_to_bytes(length + 1)[..length]).into_owned()
}

fn value(data: &mut &[u8]) -> String {
    if data.get_u8() == b'n' {
        return "NULL".to_owned();
    }

    let length = data.get_u32() as usize;
    let text = data.copy_to_bytes(length);
    if length > SHOWN_BYTES_MAX { format!("{length} bytes") } else { String::from_utf8_lossy(&text).into_owned() }
}
