//! The mutants of all crates. See [`clock::mutation`].

/// The name of every mutant.
pub fn names() -> Vec<&'static str> {
    let below_sql = [raft_groups::mutation::NAMES, kv::mutation::NAMES, txn::mutation::NAMES];
    [below_sql.concat(), sql::MUTANTS.concat()].concat()
}

/// Panics if the process was started as a mutant that does not exist, which would otherwise pass for one that is missed.
pub fn check_selected() {
    if let Some(name) = clock::mutation::selected() {
        assert!(names().contains(&name.as_str()), "{} names no mutant: {name}", clock::mutation::VARIABLE);
    }
}
