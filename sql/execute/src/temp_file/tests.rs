use std::collections::BTreeSet;
use std::env::temp_dir;

use clock::Random;

use super::*;

/// A value that tests write, and then search for on disk.
pub(crate) const MARKER: &str = "a secret of the user's";

/// The disk's view of a file, for the tests of all its users.
impl TempFile {
    pub(crate) fn bytes_on_disk(&self) -> Vec<u8> {
        let read = |file: &File| {
            let mut bytes = vec![0; file.metadata()?.len() as usize];
            file.read_exact_at(&mut bytes, 0).map(|()| bytes)
        };
        self.with_file(read).unwrap()
    }

    pub(crate) fn shows_marker(&self) -> bool {
        let bytes = self.bytes_on_disk();
        assert!(!bytes.is_empty(), "nothing has reached the disk");
        memchr::memmem::find(&bytes, MARKER.as_bytes()).is_some()
    }

    pub(crate) fn damage(&self, bytes: &[u8], offset: u64) {
        self.with_file(|file| file.write_all_at(bytes, offset)).unwrap();
    }
}

fn encrypted() -> TempFile {
    TempFile::unnamed(&temp_dir(), true).unwrap()
}

fn read(file: &TempFile, range: Range<usize>) -> io::Result<Vec<u8>> {
    let mut bytes = vec![0; range.len()];
    file.read_at(&mut bytes, range.start as u64).map(|()| bytes)
}

/// Every kind of file, and whether it is encrypted.
fn all_kinds() -> impl Iterator<Item = (TempFile, bool)> {
    [false, true].into_iter().flat_map(|is_encrypted| {
        let files = [TempFile::unnamed(&temp_dir(), is_encrypted), TempFile::named(&temp_dir(), is_encrypted)];
        files.map(|file| (file.unwrap(), is_encrypted))
    })
}

#[test]
fn a_file_behaves_like_a_vector() {
    let random = Random::from_seed(1);
    let source = Vec::from_iter((0..400_000).map(|_| random.next_u64() as u8));
    let up_to = |most: usize| {
        let number = random.range(0, most as u64 + 1) as usize;
        if random.chance(0.3) { number - number % PAGE_BYTES } else { number }
    };
    let length = || up_to([20, 3 * PAGE_BYTES, 300_000][random.range(0, 3) as usize]);

    for (file, _) in all_kinds() {
        let mut model = Vec::new();
        for _ in 0..150 {
            let offset = if random.chance(0.2) { model.len() } else { up_to(model.len()) };
            let bytes = &source[up_to(100_000)..][..length()];
            file.write_at(bytes, offset as u64).unwrap();
            model.resize(model.len().max(offset + bytes.len()), 0);
            model[offset..][..bytes.len()].copy_from_slice(bytes);

            let start = up_to(model.len());
            let range = start..model.len().min(start + length());
            assert!(read(&file, range.clone()).unwrap() == model[range]);
        }

        assert!(read(&file, 0..model.len()).unwrap() == model);
        assert_eq!(file.bytes_on_disk().len() as u64, file.align(model.len() as u64));
    }
}

#[test]
fn no_plaintext_on_disk() {
    for (file, is_encrypted) in all_kinds() {
        file.write_at(MARKER.repeat(1_000).as_bytes(), 0).unwrap();
        file.write_at(MARKER.as_bytes(), 5_000).unwrap();
        assert_eq!(file.shows_marker(), !is_encrypted);
    }
}

/// Equal plaintexts give equal ciphertexts exactly if a key and a nonce are reused.
#[test]
fn nonce_once() {
    let mut ciphertexts = BTreeSet::new();
    for file in [encrypted(), encrypted()] {
        for round in 0..10 {
            if round % 3 == 0 {
                file.discard(0..2 * PAGE_BYTES as u64);
            }
            file.write_at(&[0; PAGE_BYTES + 1], 0).unwrap();
            assert!(file.bytes_on_disk().chunks(PAGE_BYTES).all(|page| ciphertexts.insert(page.to_vec())));
        }
    }
}

#[test]
fn a_damaged_moved_or_outdated_page_is_an_error() {
    let file = encrypted();
    file.write_at(&[1; 2 * PAGE_BYTES], 0).unwrap();
    let outdated = file.bytes_on_disk();
    file.write_at(&[2], 0).unwrap();
    let current = file.bytes_on_disk();

    let mut damaged = current[..PAGE_BYTES].to_vec();
    damaged[100] ^= 1;
    for page in [&damaged[..], &current[PAGE_BYTES..], &outdated[..PAGE_BYTES]] {
        file.damage(page, 0);
        assert_eq!(read(&file, 0..1).unwrap_err().kind(), io::ErrorKind::InvalidData);
        assert_eq!(file.write_at(&[3], 1).unwrap_err().kind(), io::ErrorKind::InvalidData);
    }

    file.discard(0..PAGE_BYTES as u64 + 1);
    file.write_at(&[3], 0).unwrap();
    assert_eq!(read(&file, 0..1).unwrap(), [3]);
    assert_eq!(read(&file, PAGE_BYTES..PAGE_BYTES + 1).unwrap(), [1]);
}
