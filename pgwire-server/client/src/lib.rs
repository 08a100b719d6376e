//! SQL connections for the command line: `meridian sql`, `import`, `export` and `debug zip`.

mod flags;
mod target;
mod tls;

pub use flags::ConnectionFlags;
pub use target::{Socket, Target};
