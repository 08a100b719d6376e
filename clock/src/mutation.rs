//! Switches that bring known bugs back, to find out whether the tests would catch them.
//!
//! The environment variable [`VARIABLE`] selects one mutant for a whole process. Mutants exist only in builds with
//! debug assertions; elsewhere the code that they guard is compiled away. `jepsen mutants` runs the simulator against
//! each of them.
//!
//! Each crate lists its own mutants with [`mutants!`](crate::mutants), so adding one rebuilds nothing below that crate.

/// The environment variable that selects a mutant by name.
pub const VARIABLE: &str = "MERIDIAN_MUTANT";

/// The name of the mutant that this process was started as.
pub fn selected() -> Option<String> {
    std::env::var(VARIABLE).ok().filter(|_| cfg!(debug_assertions))
}

/// Declares a crate's mutants: the enum `Mutant`, the list `NAMES` and the switch `is`.
#[macro_export]
macro_rules! mutants {
    ($($(#[doc = $what:literal])+ $mutant:ident = $name:literal,)+) => {
        /// A known bug.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum Mutant {
            $($(#[doc = $what])+ $mutant,)+
        }

        /// The names of this crate's mutants.
        pub const NAMES: &[&str] = &[$($name),+];

        /// Whether this process runs with the bug. Always `false` without debug assertions.
        #[inline]
        pub fn is(mutant: Mutant) -> bool {
            static SELECTED: std::sync::LazyLock<Option<Mutant>> =
                std::sync::LazyLock::new(|| match $crate::mutation::selected()?.as_str() {
                    $($name => Some(Mutant::$mutant),)+
                    _ => None,
                });
            cfg!(debug_assertions) && *SELECTED == Some(mutant)
        }
    };
}
