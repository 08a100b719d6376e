//! Durations on the command line.

use std::time::Duration;

/// Parses a duration with its unit: `250ms`, `2s`, `1m` or `800us`. `0` needs none.
///
/// # Errors
/// When the number is malformed, or the unit is missing or unknown.
pub fn parse_duration(text: &str) -> Result<Duration, String> {
    let digits = text.find(|c: char| !c.is_ascii_digit() && c != '.').unwrap_or(text.len());
    let (number, unit) = text.split_at(digits);
    let seconds = match unit {
        "us" | "µs" => 1e-6,
        "ms" => 1e-3,
        "s" => 1.0,
        "m" => 60.0,
        "" if number.parse() == Ok(0.0) => 1.0,
        _ => return Err(format!("`{text}` needs a unit: us, ms, s or m, as in 250ms")),
    };
    let number: f64 = number.parse().map_err(|_| format!("`{number}` is not a number"))?;
    Duration::try_from_secs_f64(number * seconds).map_err(|error| error.to_string())
}
