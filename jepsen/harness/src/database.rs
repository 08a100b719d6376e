//! Real servers behind the `Database` trait of the workloads.

mod process;
mod url;

pub use process::ProcessDatabase;
pub use url::UrlDatabase;
