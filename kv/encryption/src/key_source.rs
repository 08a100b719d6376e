//! Loading the store key from a file or a command.

use std::fmt;
use std::io::{self, Read};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use crate::error::EncryptionError;
use crate::key::{KEY_BYTES, StoreKey};

/// Reading stops beyond this, so that a device or a runaway command cannot fill the memory.
const MAX_INPUT_BYTES: usize = 4096;
const BYTE_ORDER_MARK: &[u8] = b"\xef\xbb\xbf";

/// Where the store key comes from.
#[derive(Clone, PartialEq, Eq)]
pub enum KeySource {
    /// A file that holds the key.
    File(PathBuf),
    /// A command for `sh -c` that prints the key. It has no standard input, and shares this process's standard error.
    Command(String),
}

impl KeySource {
    /// Reads the key: 64 hexadecimal digits, with any byte order mark and surrounding whitespace, or 32 raw bytes,
    /// with any line ending. Blocks until a command exits.
    ///
    /// # Errors
    /// [`EncryptionError::KeyUnreadable`], [`EncryptionError::KeyCommandFailed`] or [`EncryptionError::KeyMalformed`].
    pub fn load(&self) -> Result<StoreKey, EncryptionError> {
        let input = match self {
            KeySource::File(path) => read_file(path).map_err(|error| self.unreadable(error))?,
            KeySource::Command(command) => self.run(command)?,
        };

        let bytes = parse(&input).map_err(|found| EncryptionError::KeyMalformed { origin: self.origin(), found })?;
        Ok(StoreKey::from_bytes(bytes))
    }

    fn run(&self, command: &str) -> Result<Vec<u8>, EncryptionError> {
        let spawned = Command::new("sh").arg("-c").arg(command).stdin(Stdio::null()).stdout(Stdio::piped()).spawn();
        let mut child = spawned.map_err(|error| self.unreadable(error))?;

        // The pipe is closed before the wait, which ends a command that would print for ever.
        let output = read_bounded(child.stdout.take().expect("standard output is piped"));
        let status = child.wait().map_err(|error| self.unreadable(error))?;
        let output = output.map_err(|error| self.unreadable(error))?;

        if !status.success() && output.len() <= MAX_INPUT_BYTES {
            return Err(EncryptionError::KeyCommandFailed(status));
        }
        Ok(output)
    }

    fn unreadable(&self, source: io::Error) -> EncryptionError {
        EncryptionError::KeyUnreadable { origin: self.origin(), source }
    }

    /// Names the source without revealing a secret.
    fn origin(&self) -> String {
        match self {
            KeySource::File(path) if parse_hex(path.as_os_str().as_encoded_bytes().trim_ascii()).is_some() => {
                "a path that looks like a key itself".to_owned()
            }
            KeySource::File(path) => format!("the file {}", path.display()),
            KeySource::Command(_) => "the key command".to_owned(),
        }
    }
}

impl fmt::Debug for KeySource {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "KeySource({})", self.origin())
    }
}

#[allow(clippy::disallowed_methods, reason = "a key file is configuration, and lies outside the store")]
fn read_file(path: &Path) -> io::Result<Vec<u8>> {
    read_bounded(std::fs::File::open(path)?)
}

fn read_bounded(reader: impl Read) -> io::Result<Vec<u8>> {
    let mut input = Vec::new();
    reader.take(MAX_INPUT_BYTES as u64 + 1).read_to_end(&mut input)?;
    Ok(input)
}

/// The key in the input, or a description of the input that reveals none of it.
fn parse(input: &[u8]) -> Result<[u8; KEY_BYTES], String> {
    if input.len() > MAX_INPUT_BYTES {
        return Err(format!("more than {MAX_INPUT_BYTES} bytes"));
    }

    let text = input.strip_prefix(BYTE_ORDER_MARK).unwrap_or(input).trim_ascii();
    if text.is_empty() {
        return Err("nothing".to_owned());
    }

    // 32 hexadecimal digits are a 128-bit key, which must not pass for 32 raw bytes.
    if text.iter().all(u8::is_ascii_hexdigit) {
        return parse_hex(text).ok_or_else(|| format!("{} hexadecimal digits", text.len()));
    }

    // A raw key may itself begin or end with whitespace, so it is not trimmed.
    match input.split_first_chunk() {
        Some((key, b"" | b"\n" | b"\r\n")) => Ok(*key),
        _ => Err(format!("{} bytes that are not all hexadecimal digits", input.len())),
    }
}

fn parse_hex(text: &[u8]) -> Option<[u8; KEY_BYTES]> {
    let digit = |byte: &u8| char::from(*byte).to_digit(16);
    let byte = |pair: &[u8]| u8::try_from(digit(pair.first()?)? * 16 + digit(pair.get(1)?)?).ok();
    text.chunks(2).map(byte).collect::<Option<Vec<u8>>>()?.try_into().ok()
}
