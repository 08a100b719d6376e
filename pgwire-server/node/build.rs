//! Records the commit that an optimized binary is built from.

use std::process::Command;

fn git(arguments: &[&str]) -> Option<String> {
    let output = Command::new("git").args(arguments).output().ok().filter(|output| output.status.success())?;
    Some(String::from_utf8(output.stdout).ok()?.trim().to_owned())
}

fn commit() -> Option<String> {
    // Fails for a source archive that was unpacked inside another repository.
    git(&["ls-files", "--error-unmatch", "build.rs"])?;
    println!("cargo::rerun-if-changed={}", git(&["rev-parse", "--git-path", "logs/HEAD"])?);
    git(&["rev-parse", "--short=8", "HEAD"])
}

fn main() {
    println!("cargo::rerun-if-changed=build.rs");

    // Development builds name no commit, or every commit would rebuild this crate and all that depends on it.
    let revision = match std::env::var("PROFILE").as_deref() {
        Ok("release") => commit().unwrap_or_else(|| "unknown".to_owned()),
        _ => "dev".to_owned(),
    };
    println!("cargo::rustc-env=MERIDIAN_REVISION={revision}");
}
