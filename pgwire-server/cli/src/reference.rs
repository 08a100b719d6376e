//! `meridian debug reference`: prints a page of `docs/reference` from the definitions in this binary.
//!
//! The output depends on neither the machine nor the environment. A test compares it with the committed pages.

mod commands;
mod markdown;
mod metrics;
mod settings;

use std::io::Write;

use anyhow::Result;

use super::args::ReferencePage;

pub(super) fn run(page: ReferencePage) -> Result<()> {
    let page = match page {
        ReferencePage::Cli => commands::page(),
        ReferencePage::Settings => settings::page()?,
        ReferencePage::Metrics => metrics::page()?,
    };
    Ok(std::io::stdout().write_all(page.finish().as_bytes())?)
}
