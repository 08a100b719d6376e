//! Golden bytes of the public formats of `kv` and `kv-types`. Private types have a `formats` module beside them.

mod api;
mod commands;
mod errors;
mod keys;
mod node_rpcs;
mod system;
