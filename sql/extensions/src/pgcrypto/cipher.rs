//! The block ciphers behind one interface, and the CFB mode.

use cipher::{Block, BlockCipherDecrypt, BlockCipherEncrypt, KeyInit};
use sql_error::checkpoint;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Algorithm {
    Aes,
    Blowfish,
    Cast5,
    Des,
    TripleDes,
}

/// A cipher with its key. Each block must have the cipher's length.
pub(super) trait Cipher {
    fn block_bytes(&self) -> usize;
    fn encrypt(&self, block: &mut [u8]);
    fn decrypt(&self, block: &mut [u8]);
}

impl<C: BlockCipherEncrypt + BlockCipherDecrypt> Cipher for C {
    fn block_bytes(&self) -> usize {
        size_of::<Block<C>>()
    }

    fn encrypt(&self, block: &mut [u8]) {
        checkpoint::step();
        self.encrypt_block(block.try_into().expect("a whole block"));
    }

    fn decrypt(&self, block: &mut [u8]) {
        checkpoint::step();
        self.decrypt_block(block.try_into().expect("a whole block"));
    }
}

impl Algorithm {
    /// As in PostgreSQL, a long key is truncated, and a short one is padded with zeros.
    pub fn with_key(self, key: &[u8]) -> Box<dyn Cipher> {
        fn keyed<C: Cipher + KeyInit + 'static>(key: &[u8], length: usize) -> Box<dyn Cipher> {
            let key = Vec::from_iter(key.iter().copied().chain(std::iter::repeat(0)).take(length));
            Box::new(C::new_from_slice(&key).expect("a length that the cipher takes"))
        }

        match (self, key.len()) {
            (Algorithm::Aes, ..=16) => keyed::<aes::Aes128>(key, 16),
            (Algorithm::Aes, 17..=24) => keyed::<aes::Aes192>(key, 24),
            (Algorithm::Aes, _) => keyed::<aes::Aes256>(key, 32),
            // Blowfish repeats its key, and the library takes no fewer than four bytes.
            (Algorithm::Blowfish, length @ ..4) => keyed::<blowfish::Blowfish>(&key.repeat(4), 4 * length.max(1)),
            (Algorithm::Blowfish, length) => keyed::<blowfish::Blowfish>(key, length.min(56)),
            (Algorithm::Cast5, length) => keyed::<cast5::Cast5>(key, length.clamp(5, 16)),
            (Algorithm::Des, _) => keyed::<des::Des>(key, 8),
            (Algorithm::TripleDes, _) => keyed::<des::TdesEde3>(key, 24),
        }
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Direction {
    Encrypt,
    Decrypt,
}

/// Cipher feedback over whole blocks. A short `iv` is padded with zeros.
pub(super) fn cfb(cipher: &dyn Cipher, direction: Direction, iv: &[u8], data: &mut [u8]) {
    let mut feedback = iv.to_vec();
    feedback.resize(cipher.block_bytes(), 0);

    for block in data.chunks_mut(cipher.block_bytes()) {
        cipher.encrypt(&mut feedback);
        for (byte, state) in block.iter_mut().zip(&mut feedback) {
            let input = *byte;
            *byte ^= *state;
            *state = if direction == Direction::Encrypt { *byte } else { input };
        }
    }
}
