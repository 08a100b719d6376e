//! The parsers that are fuzzed: their seeds, and how an input reaches each.

use std::path::Path;

use anyhow::Result;
use clock::Random;
use sql::SqlError;
use sql::types::{self, PgType, TypeSettings};

use crate::mutate::{below, mutate, pick};
use crate::protocol::{STARTUP, message, packet, query, session, sized};
use crate::seeds;

/// The objects that the seeds refer to.
pub const SETUP: [&str; 3] = [
    "CREATE TYPE mood AS ENUM ('a', 'b')",
    "CREATE TYPE pair AS (m mood, t text)",
    "CREATE TABLE t (a int, b text, c text[], d pair)",
];

/// A parser.
#[derive(Clone, Copy, Debug, clap::ValueEnum)]
pub enum Target {
    /// Startup packets and protocol messages.
    Wire,
    /// SQL and PL/pgSQL.
    Sql,
    /// COPY data in text, CSV and binary format.
    Copy,
    /// Values in text and binary format.
    Types,
}

/// An input for one of the parsers.
#[derive(Clone)]
pub enum Input {
    /// The startup packet, and then messages that begin with their type. All lack their length.
    Messages(Vec<Vec<u8>>),
    /// The bytes of a whole connection.
    Raw(Vec<u8>),
    Statement(Vec<u8>),
    Copy {
        options: &'static str,
        data: Vec<u8>,
    },
    Value {
        ty: PgType,
        is_binary: bool,
        bytes: Vec<u8>,
    },
}

impl Target {
    /// Valid inputs.
    pub fn seeds(self, corpus: &Path) -> Result<Vec<Input>> {
        Ok(match self {
            Target::Wire => wire_seeds(),
            Target::Sql => {
                seeds::statements(corpus)?.into_iter().map(|text| Input::Statement(text.into_bytes())).collect()
            }
            Target::Copy => copy_seeds(),
            Target::Types => value_seeds(&seeds::statements(corpus)?),
        })
    }
}

impl Input {
    /// Changes one place.
    pub fn mutate(&mut self, random: &Random, donor: &Input) {
        let donated: &[u8] = match donor {
            Input::Messages(messages) => &pick(random, messages)[..],
            Input::Raw(bytes)
            | Input::Statement(bytes)
            | Input::Copy { data: bytes, .. }
            | Input::Value { bytes, .. } => bytes,
        };
        if matches!(self, Input::Messages(_)) && random.chance(0.1) {
            *self = Input::Raw(self.conversation(random));
        }

        match self {
            Input::Messages(messages) => {
                let at = below(random, messages.len());
                match below(random, 4) {
                    0 => messages.insert(at + 1, donated.to_vec()),
                    1 if at > 0 => drop(messages.remove(at)),
                    _ => mutate(random, &mut messages[at], donated),
                }
            }
            Input::Raw(bytes)
            | Input::Statement(bytes)
            | Input::Copy { data: bytes, .. }
            | Input::Value { bytes, .. } => mutate(random, bytes, donated),
        }
    }

    /// Its size.
    pub fn bytes(&self) -> usize {
        match self {
            Input::Messages(messages) => messages.iter().map(Vec::len).sum(),
            Input::Raw(bytes)
            | Input::Statement(bytes)
            | Input::Copy { data: bytes, .. }
            | Input::Value { bytes, .. } => bytes.len(),
        }
    }

    /// Distinguishes the same outcome of different parsers.
    pub fn variant(&self) -> String {
        match self {
            Input::Copy { options, .. } => (*options).to_owned(),
            Input::Value { ty, is_binary, .. } => format!("{ty:?} {is_binary}"),
            _ => String::new(),
        }
    }

    /// Parses it in this process, if its parser needs no node.
    pub fn parse(&self) -> Option<Result<(), SqlError>> {
        match self {
            Input::Statement(text) => Some(types::utf8(text).and_then(sql::parse).map(drop)),
            Input::Value { ty, is_binary, bytes } => {
                let settings = TypeSettings::default();
                Some(types::decode(bytes, *is_binary, *ty, -1, &settings).and_then(|value| {
                    types::format_text(&value, *ty, -1, &settings, &mut String::new());
                    types::encode_binary(&value, *ty, -1, types::Encoding::UTF8, &mut Vec::new())
                }))
            }
            _ => None,
        }
    }

    /// The bytes of a connection that sends it. A transaction that it opens is not committed.
    pub fn conversation(&self, random: &Random) -> Vec<u8> {
        match self {
            Input::Messages(messages) => {
                let typed = messages[1..].iter().filter_map(|bytes| bytes.split_first());
                let framed: Vec<Vec<u8>> = typed.map(|(kind, body)| message(*kind, body)).collect();
                [packet(&messages[0]), framed.concat(), message(b'X', b"")].concat()
            }
            Input::Raw(bytes) => bytes.clone(),
            Input::Statement(text) => session(&[query(b"BEGIN"), query(text)]),
            Input::Copy { options, data } => {
                let mut messages = vec![query(format!("BEGIN; COPY t FROM STDIN ({options})").as_bytes())];
                messages.extend(data.chunks(1 + below(random, data.len() + 1)).map(|chunk| message(b'd', chunk)));
                messages.push(message(b'c', b""));
                session(&messages)
            }
            Input::Value { ty, is_binary, bytes } => session(&[
                message(b'P', &[&b"\0SELECT $1, $1\0\0\x01"[..], &ty.oid().to_be_bytes()[..]].concat()),
                // The value comes back once in each format.
                message(
                    b'B',
                    &[vec![0, 0, 0, 1, 0, u8::from(*is_binary), 0, 1], sized(bytes), vec![0, 2, 0, 0, 0, 1]].concat(),
                ),
                message(b'E', &[0; 5]),
                message(b'S', b""),
            ]),
        }
    }
}

fn wire_seeds() -> Vec<Input> {
    const SESSIONS: [&str; 7] = [
        "QSELECT 1; SELECT 'é'\0|Q\0|QSET client_encoding = LATIN1\0|QSHOW ALL\0",
        "Ps\0SELECT $1, $2::text\0\0\x01\0\0\0\x17|DSs\0|Bp\0s\0\0\x02\0\x01\0\0\0\x02\0\0\0\x04abcd\0\0\0\x01x\0\x01\0\x01|DPp\0|Ep\0\0\0\0\0|CSs\0|S",
        "QBEGIN\0|P\0VALUES (1), (2), (3)\0\0\0|Bp\0\0\0\0\0\0\0\0|Ep\0\0\0\0\x01|H|QFETCH p\0|Ep\0\0\0\0\x01|CPp\0|S|QROLLBACK\0",
        "QBEGIN; DECLARE p CURSOR FOR SELECT 1\0|QSAVEPOINT a\0|DPp\0|Ep\0\0\0\0\0|S|QROLLBACK TO a\0|QDEALLOCATE ALL\0",
        "QBEGIN\0|P\0COPY t (a) FROM STDIN\0\0\0|B\0\0\0\0\0\0\0\0|E\0\0\0\0\0|d1\n|c|S|QCOPY t FROM STDIN\0|fstop\0",
        "P\0\0\0\0|B\0\0\0\0\0\0\0\0|DP\0|E\0\0\0\0\0|S|QCOPY (SELECT 1) TO STDOUT\0",
        "psecret\0|S|F\0\0\0\x01\0\0\0\0\0\0",
    ];
    const PACKETS: [&[u8]; 4] = [
        b"\x04\xd2\x16\x2f",
        b"\x04\xd2\x16\x30",
        b"\x04\xd2\x16\x2e\0\0\0\x01\0\0\0\x02",
        b"\0\x03\0\x02user\0app\0database\0postgres\0_pq_.a\0b\0TimeZone\0UTC+1\0options\0--DateStyle=ISO,\\ DMY -c work_mem=1MB\0\0",
    ];
    let sessions = SESSIONS.map(|text| {
        Input::Messages(
            std::iter::once(STARTUP).chain(text.split('|').map(str::as_bytes)).map(<[u8]>::to_vec).collect(),
        )
    });
    sessions.into_iter().chain(PACKETS.map(|bytes| Input::Messages(vec![bytes.to_vec()]))).collect()
}

fn copy_seeds() -> Vec<Input> {
    const TEXTS: [(&str, &str); 6] = [
        ("FORMAT text", "1\ta\\tb\\x41\\101\\\\\t{a,\"b c\"}\t(a,\"x\"\"y\")\n\\N\té\t\\N\t\\N\n\\.\n"),
        ("DELIMITER '|', NULL '', HEADER", "\u{feff}a|b|c|d\r\n1|a\\|b||\r\n"),
        ("ENCODING 'WIN1252'", "1\té\t{}\t(,)\r2\t\t{}\t(b,)"),
        ("FORMAT csv", "1,\"a,\"\"b\nc\",{a},\"(a,b)\"\n,\"\",,\n\\.\n"),
        ("FORMAT csv, HEADER match, FORCE_NULL (a), FORCE_NOT_NULL (b)", "a,b,c,d\r\n\"\",,,\r\n"),
        ("FORMAT csv, QUOTE '~', ESCAPE '\\', DELIMITER ';'", "1;~a\\~b\\\\~;;\n2;x;;"),
    ];
    let array = seeds::binary(PgType::TextArray, "{a,NULL}").expect("a valid array");
    let record = b"\0\0\0\x02\0\0\0\0\0\0\0\x01a\0\0\0\x19\xff\xff\xff\xff";
    let row = [vec![0, 4], sized(&[0, 0, 0, 1]), sized(b"text"), sized(&array), sized(record)].concat();
    let data = [b"PGCOPY\n\xff\r\n\0\0\0\0\0".to_vec(), sized(b"ab"), row.repeat(2), vec![0xff, 0xff]].concat();

    let mut inputs = vec![Input::Copy { options: "FORMAT binary", data }; 3];
    inputs.extend(TEXTS.map(|(options, text)| Input::Copy { options, data: text.as_bytes().to_vec() }));
    inputs
}

fn value_seeds(statements: &[String]) -> Vec<Input> {
    let mut inputs = Vec::new();
    let mut add = |ty: PgType, text: &str| {
        inputs.push(Input::Value { ty, is_binary: false, bytes: text.as_bytes().to_vec() });
        inputs.extend(seeds::binary(ty, text).map(|bytes| Input::Value { ty, is_binary: true, bytes }));
    };
    for (ty, text) in seeds::literals() {
        add(ty, text);
        add(ty.array().unwrap_or(ty), &format!("[0:0][1:2]={{{{{text:?},NULL}}}}"));
    }
    for statement in statements {
        seeds::literals_in(statement).into_iter().for_each(|(ty, text)| add(ty, text));
    }
    inputs
}
