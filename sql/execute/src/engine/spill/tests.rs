use datafusion::execution::SpillFile as _;
use futures::executor::block_on_stream;
use sql_context::memory::Pool;
use sql_error::code;

use super::*;
use crate::engine::from_datafusion;
use crate::temp_file::tests::MARKER;

#[test]
fn datafusion_spills_are_encrypted_and_readable_while_they_grow() {
    for is_encrypted in [false, true] {
        let file = SharedFile::create(&SpillSpace::for_tests(is_encrypted)).unwrap();
        let mut writer = file.open_writer().unwrap();
        let mut chunks = block_on_stream(file.read_stream().unwrap());

        for count in [1, 300, 20_000, 7] {
            let written = MARKER.repeat(count).into_bytes();
            writer.write_all(&written).unwrap();
            writer.flush().unwrap();

            let mut read = Vec::new();
            while read.len() < written.len() {
                read.extend_from_slice(&chunks.next().unwrap().unwrap());
            }
            assert!(read == written);
        }

        assert!(chunks.next().is_none());
        assert_eq!(file.0.read().file.shows_marker(), !is_encrypted);
    }
}

#[test]
fn errors_keep_their_sqlstate_through_datafusion() {
    let pool = Pool::new(0);
    let file = SharedFile::create(&SpillSpace::for_tests(true).part(&pool, Some(100))).unwrap();
    let mut writer = file.open_writer().unwrap();
    let mut write = || writer.write_all(&[0; 60]).map(|()| writer.finish()).unwrap();
    write().unwrap();
    assert_eq!(from_datafusion(write().unwrap_err()).code, "53400");

    file.0.read().file.damage(b"damage", 0);
    assert_eq!(from_datafusion(file.read_chunk(&mut 0).unwrap_err()).code, code::IO_ERROR);
}
