//! The known bugs that a debug build can switch on in this crate. See [`clock::mutation`].
//!
//! The simulator does not run this command. `jepsen/drivers/migration.py --mutant` catches them.

clock::mutants! {
    /// The new primary admits writes before it has the slot for the way back.
    ReverseSlotLate = "reverse-slot-late",
}
