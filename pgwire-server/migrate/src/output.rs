//! Prints lines without failing. A closed pipe or terminal must not end the command, least of all while writes are paused.

/// Prints a result on standard output.
macro_rules! report {
    ($($arguments:tt)*) => { $crate::output::write_line(std::io::stdout(), format_args!($($arguments)*)) };
}

/// Prints progress or a warning on standard error.
macro_rules! remark {
    ($($arguments:tt)*) => { $crate::output::write_line(std::io::stderr(), format_args!($($arguments)*)) };
}

pub(crate) use {remark, report};

pub(crate) fn write_line(mut stream: impl std::io::Write, line: std::fmt::Arguments<'_>) {
    let _ = writeln!(stream, "{line}");
}
