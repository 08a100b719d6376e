//! The sequence that `random()` follows after `setseed`. It is PostgreSQL 15's, so seeded test data is the same.

use parking_lot::Mutex;
use rand_xoshiro::Xoroshiro128StarStar;
use rand_xoshiro::rand_core::{RngCore, SeedableRng};

const FRACTION_BITS: u32 = 52;

/// A session's generator. UUIDs and secrets never come from it.
#[derive(Debug, Default)]
pub struct SeededRandom(Mutex<Option<Xoroshiro128StarStar>>);

impl Clone for SeededRandom {
    fn clone(&self) -> Self {
        SeededRandom(Mutex::new(self.0.lock().clone()))
    }
}

impl SeededRandom {
    /// Goes back to the state of an earlier clone.
    pub fn restore(&self, earlier: &SeededRandom) {
        self.0.lock().clone_from(&earlier.0.lock());
    }

    /// Whether a seed was set or a number drawn since a clone was made.
    pub fn has_moved_from(&self, earlier: &SeededRandom) -> bool {
        *self.0.lock() != *earlier.0.lock()
    }

    /// Restarts the sequence from a seed in `[-1, 1]`.
    pub fn seed(&self, seed: f64) {
        let scaled = (((1_u64 << FRACTION_BITS) - 1) as f64 * seed) as i64;
        *self.0.lock() = Some(Xoroshiro128StarStar::seed_from_u64(scaled.cast_unsigned()));
    }

    /// Whether the session has set a seed.
    pub fn is_seeded(&self) -> bool {
        self.0.lock().is_some()
    }

    /// The next 64 bits; `None` if the session has set no seed.
    pub fn draw_bits(&self) -> Option<u64> {
        Some(self.0.lock().as_mut()?.next_u64())
    }

    /// The same as a number in `[0, 1)`.
    pub fn draw(&self) -> Option<f64> {
        let bits = self.draw_bits()? >> (u64::BITS - FRACTION_BITS);
        Some(bits as f64 / (1_u64 << FRACTION_BITS) as f64)
    }
}
