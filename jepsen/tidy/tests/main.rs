//! The house keeps its own rules: what `ARCHITECTURE.md` and the style promise about the source is a test here.
//!
//! Each rule is one test, and each says where it was broken and what to do. The rules are in [`crates`], [`modules`], [`files`],
//! [`cycles`], [`dependencies`], [`links`], [`documents`] and [`features`]; [`source`] and [`tokens`] read the source for them.

mod crates;
mod cycles;
mod dependencies;
mod documents;
mod features;
mod files;
mod formats;
mod links;
mod modules;
mod pins;
mod source;
mod tokens;

fn assert_none(complaints: &[String]) {
    assert!(complaints.is_empty(), "{}", complaints.join("\n"));
}
