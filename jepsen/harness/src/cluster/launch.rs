//! What a process and a container are told alike: what to run, and the signals to end, stop and continue it.

use std::path::PathBuf;

/// What is run.
pub(super) struct Launch {
    pub binary: PathBuf,
    pub arguments: Vec<String>,
    pub environment: Vec<(String, String)>,
    /// What it may write to.
    pub directory: PathBuf,
    /// Where its output goes, after what is there already.
    pub log: PathBuf,
}

/// What can be done to what runs a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Signal {
    /// Ends it at once: power loss, as far as the node can tell.
    Kill,
    /// Asks it to end.
    Terminate,
    /// Stops it in its tracks.
    Stop,
    /// Lets it go on.
    Continue,
}
