//! Golden bytes of the header, the units and the marker.

use super::*;
use crate::encrypted_dir::unit::Sealer;
use crate::header::seal_slot;
use crate::key::hex;
use crate::{FileKey, HEADER_BYTES, MARKER_FILE, Marker};

#[test]
fn formats_are_pinned() {
    let mut golden = golden::open!("encryption");
    golden.text("KeyId", &key(1).id().to_string());

    let file_key = FileKey([2; 32]);
    let slot = seal_slot(&key(1), &file_key, [3; 12]);
    golden.text("header slot", &hex(&slot));

    let plaintext = Vec::from_iter((0..517).map(|at| at as u8));
    let mut units = Vec::new();
    let mut sealer = Sealer::new(&file_key, [4; 16]);
    (0..).zip(plaintext.chunks(512)).for_each(|(index, unit)| sealer.seal(index, unit, &mut units));
    golden.text("a whole unit and a short one", &hex(&units));

    for slot_offset in [0, 256] {
        let mut header = [0; HEADER_BYTES];
        header[slot_offset..][..slot.len()].copy_from_slice(&slot);
        let disk = disk(0);
        put(&disk, "f", &[&header[..], &units].concat());
        assert_eq!(contents(&*encrypted(&disk, &key(1)))["f"], plaintext);
    }

    for (label, previous) in [("Marker", None), ("Marker, rotating", Some(key(2).id()))] {
        let (marker, disk) = (Marker { key: key(1).id(), previous }, disk(0));
        marker.write(&disk).unwrap();
        golden.text(label, &hex(&contents(&disk)[MARKER_FILE]));
        assert_eq!(Marker::read(&disk).unwrap(), Some(marker));
    }
}
