//! Random bytes for salts and keys. They come from the operating system, never from a session's generator.

use ring::rand::{SecureRandom, SystemRandom};
use sql_error::SqlError;

use crate::function::Result;

pub(super) fn secret_bytes(count: usize) -> Result<Vec<u8>> {
    let mut bytes = vec![0; count];
    SystemRandom::new().fill(&mut bytes).map_err(|_| SqlError::internal("could not generate a random number"))?;
    Ok(bytes)
}
