//! Golden bytes of file requests, keys, encrypted files and connections.

use crate::request::{FileRequest, FileResponse, Operation};
use crate::{Connection, Key, connection};

#[test]
fn files() {
    let mut golden = golden::open!("files");

    golden.enumeration(golden::variants!(Operation: Get, Put, Delete, ListAll, ListChildren));
    golden::fields! { golden:
        FileRequest { operation: 1, paths: vec!["p".into()], data: "d".into() }
        FileResponse {
            data: Some("d".into()), sizes: [("f".to_owned(), 1)].into(), directories: vec!["s".into()],
            error_code: "58030".into(), error_message: "m".into(),
        }
    }

    // Written with OpenSSL from the description of the format.
    let sealed = include_bytes!("../tests/formats/sealed.bin");
    let key = Key::unlock("passphrase", sealed).unwrap();
    assert_eq!(key.open("name", sealed).unwrap(), "contents");
    golden.bytes("Key", key.to_bytes());

    golden.bytes("connection", connection::key("n").unwrap());
    golden.json("Connection", Connection { name: "n".into(), url: "u".into(), grantees: [10].into() });
}
