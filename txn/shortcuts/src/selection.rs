//! The mode of each shortcut, as the environment selects it.

use std::str::FromStr;
use std::sync::LazyLock;

use xxhash_rust::xxh3::xxh3_64_with_seed;

use crate::list::Shortcut;

/// The environment variable that holds a process's [`Selection`].
pub const VARIABLE: &str = "MERIDIAN_SHORTCUTS";

/// When a shortcut is taken, given that its precondition holds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Mode {
    /// Never.
    Off,
    /// As in an optimized build.
    Default,
    /// Even for tiny inputs.
    Forced,
}

impl FromStr for Mode {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        match text {
            "off" => Ok(Mode::Off),
            "default" => Ok(Mode::Default),
            "forced" => Ok(Mode::Forced),
            _ => Err(format!("expected off, default or forced, but found \"{text}\"")),
        }
    }
}

/// A mode for each shortcut. It is written as a list such as `seed=7,point-read=off`, where later items override
/// earlier ones. An item is a mode for all shortcuts, `seed=N` for a random mixture, or `NAME=MODE`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Selection([Mode; Shortcut::ALL.len()]);

impl Selection {
    /// The selection of this process.
    ///
    /// # Panics
    /// In a debug build, if [`VARIABLE`] is malformed. Ignoring it would pass a test that has not run.
    #[inline]
    pub fn current() -> &'static Selection {
        static SELECTED: LazyLock<Selection> = LazyLock::new(|| {
            let text = std::env::var(VARIABLE).unwrap_or_default();
            text.parse().unwrap_or_else(|error| panic!("invalid {VARIABLE}: {error}"))
        });
        if cfg!(debug_assertions) { &SELECTED } else { &Selection::DEFAULT }
    }

    /// The mode of one shortcut.
    #[inline]
    pub(crate) fn mode(&self, shortcut: Shortcut) -> Mode {
        self.0[shortcut as usize]
    }

    const DEFAULT: Selection = Selection([Mode::Default; Shortcut::ALL.len()]);

    /// Each mode depends only on the seed and the shortcut's name, so a seed survives changes to the list.
    fn mixture(seed: u64) -> Selection {
        Selection(std::array::from_fn(|at| {
            let hash = xxh3_64_with_seed(Shortcut::ALL[at].name().as_bytes(), seed);
            [Mode::Off, Mode::Default, Mode::Forced, Mode::Forced][(hash % 4) as usize]
        }))
    }
}

impl FromStr for Selection {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let mut selection = Selection::DEFAULT;
        for item in text.split(',').map(str::trim).filter(|item| !item.is_empty()) {
            match item.split_once('=') {
                None => selection.0.fill(item.parse()?),
                Some(("seed", seed)) => {
                    selection = Selection::mixture(seed.parse().map_err(|_| format!("\"{seed}\" is not a seed"))?);
                }
                Some((name, mode)) => {
                    let at = Shortcut::ALL.iter().position(|shortcut| shortcut.name() == name);
                    selection.0[at.ok_or_else(|| format!("there is no shortcut \"{name}\""))?] = mode.parse()?;
                }
            }
        }
        Ok(selection)
    }
}

#[cfg(test)]
mod tests;
