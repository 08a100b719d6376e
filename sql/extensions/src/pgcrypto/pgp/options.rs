//! The options of the `pgp_` functions, such as `cipher-algo=aes256, compress-algo=1`.

use sql_error::{SqlError, checkpoint};

use super::algorithms::{cipher_named, digest_named};
use crate::function::{Result, external_error};

/// Algorithms are given by their OpenPGP numbers.
pub struct Options {
    pub cipher: u8,
    pub compression: u8,
    pub compression_level: u32,
    pub converts_crlf: bool,
    pub has_mdc: bool,
    /// The password encrypts a random key, rather than the data.
    pub has_session_key: bool,
    pub is_unicode: bool,
    pub s2k_mode: u8,
    pub s2k_count: Option<usize>,
    pub s2k_digest: u8,
    pub s2k_cipher: Option<u8>,
}

pub fn illegal() -> SqlError {
    external_error("Illegal argument to function")
}

impl Options {
    pub fn parse(text: &str) -> Result<Options> {
        let mut options = Options {
            cipher: cipher_named("aes128")?,
            compression: 0,
            compression_level: 6,
            converts_crlf: false,
            has_mdc: true,
            has_session_key: false,
            is_unicode: false,
            s2k_mode: 3,
            s2k_count: None,
            s2k_digest: digest_named("sha1")?,
            s2k_cipher: None,
        };

        for option in checkpoint::each(text.to_ascii_lowercase().split_terminator(',')) {
            let (name, value) = option.split_once('=').ok_or_else(illegal)?;
            let value = value.trim_ascii();
            let number = |allowed: std::ops::RangeInclusive<usize>| {
                value.parse().ok().filter(|number| allowed.contains(number)).ok_or_else(illegal)
            };
            let flag = || number(0..=usize::MAX).map(|number| number != 0);

            match name.trim_ascii() {
                "cipher-algo" => options.cipher = cipher_named(value)?,
                "compress-algo" => options.compression = number(0..=3)? as u8,
                "compress-level" => options.compression_level = number(0..=9)? as u32,
                "convert-crlf" => options.converts_crlf = flag()?,
                "disable-mdc" => options.has_mdc = !flag()?,
                "sess-key" => options.has_session_key = flag()?,
                "unicode-mode" => options.is_unicode = flag()?,
                "s2k-mode" if value != "2" => options.s2k_mode = number(0..=3)? as u8,
                "s2k-count" if options.s2k_mode == 3 => options.s2k_count = Some(number(1024..=65_011_712)?),
                "s2k-digest-algo" => options.s2k_digest = digest_named(value)?,
                "s2k-cipher-algo" => options.s2k_cipher = Some(cipher_named(value)?),
                _ => return Err(illegal()),
            }
        }
        Ok(options)
    }
}
