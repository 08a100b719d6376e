//! The boundary to `environment.cc`.
//!
//! A panic in an `extern "C"` function aborts the process, so nothing unwinds into RocksDB. C++ owns each `Box` that
//! it is given, and hands it back to be dropped. It passes buffers that are valid for the lengths beside them.

use std::ffi::c_void;
use std::{ptr, slice};

use kv_encryption::{HEADER_BYTES, StoreKey};
use librocksdb_sys::rocksdb_env_t;

use super::cipher::FileCipher;

/// Returns an environment for the caller to own, or null if the linked RocksDB is of another release.
pub(super) fn new_environment(key: StoreKey) -> *mut rocksdb_env_t {
    // RocksDB's threads share the key and the ciphers, where the compiler cannot see it.
    fn assert_shareable<T: Send + Sync>() {}
    assert_shareable::<(StoreKey, FileCipher)>();

    // SAFETY: the table outlives the environment, and the key is a box as its callbacks expect.
    unsafe { meridian_encrypted_environment(ptr::from_ref(&CALLBACKS).cast(), Box::into_raw(Box::new(key)).cast()) }
}

unsafe extern "C" {
    fn meridian_encrypted_environment(callbacks: *const c_void, key: *mut c_void) -> *mut rocksdb_env_t;
}

/// Mirrors `Callbacks` in `environment.cc`.
#[repr(C)]
struct Callbacks {
    header_bytes: usize,
    new_header: unsafe extern "C" fn(&StoreKey, *mut u8),
    open_header: unsafe extern "C" fn(&StoreKey, *const u8, usize, *mut u8, usize) -> Option<Box<FileCipher>>,
    encrypt: unsafe extern "C" fn(&FileCipher, u64, *mut u8, usize) -> bool,
    decrypt: unsafe extern "C" fn(&FileCipher, u64, *mut u8, usize),
    drop_cipher: extern "C" fn(Box<FileCipher>),
    drop_key: extern "C" fn(Box<StoreKey>),
}

static CALLBACKS: Callbacks = Callbacks {
    header_bytes: HEADER_BYTES,
    new_header,
    open_header,
    encrypt,
    decrypt,
    drop_cipher: drop_box,
    drop_key: drop_box,
};

/// Writes a header with a fresh file key. RocksDB then opens it like any other.
unsafe extern "C" fn new_header(key: &StoreKey, destination: *mut u8) {
    let (_, header) = key.new_header();

    // SAFETY: the provider has checked that `destination` has room for a header.
    unsafe { destination.copy_from_nonoverlapping(header.as_ptr(), HEADER_BYTES) };
}

/// Returns the file's cipher, or writes up to `capacity` bytes of a message to `error`.
unsafe extern "C" fn open_header(
    key: &StoreKey,
    header: *const u8,
    length: usize,
    error: *mut u8,
    capacity: usize,
) -> Option<Box<FileCipher>> {
    // SAFETY: RocksDB has read `length` bytes into `header`. An empty buffer may be null.
    let header = if length == 0 { &[] } else { unsafe { slice::from_raw_parts(header, length) } };

    match FileCipher::open(key, header) {
        Ok(cipher) => Some(Box::new(cipher)),
        Err(cause) => {
            let message = cause.to_string();
            // SAFETY: `error` has room for `capacity` bytes.
            unsafe { error.copy_from_nonoverlapping(message.as_ptr(), message.floor_char_boundary(capacity)) };
            None
        }
    }
}

/// Returns false if `nonce_once` forbids the write.
unsafe extern "C" fn encrypt(cipher: &FileCipher, offset: u64, data: *mut u8, length: usize) -> bool {
    // SAFETY: `data` is RocksDB's private copy of the `length` bytes to write.
    length == 0 || cipher.encrypt(offset, unsafe { slice::from_raw_parts_mut(data, length) })
}

unsafe extern "C" fn decrypt(cipher: &FileCipher, offset: u64, data: *mut u8, length: usize) {
    if length > 0 {
        // SAFETY: `data` is the reader's own buffer, because the encrypted file system refuses to map files.
        cipher.decrypt(offset, unsafe { slice::from_raw_parts_mut(data, length) });
    }
}

extern "C" fn drop_box<T>(value: Box<T>) {
    drop(value);
}
