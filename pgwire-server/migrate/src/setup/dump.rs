//! The source's schema, from the user's `pg_dump`, split into its objects.

use std::io::ErrorKind;
use std::path::Path;
use std::process::Stdio;

use anyhow::{Context, Result, bail, ensure};
use tokio::process::Command;

use super::Definition;
use crate::server::Server;
use crate::session::printable;

const HEADER: &str = "-- Name: ";

/// Runs `program`, which must be at least as new as the source.
pub(crate) async fn schema(program: &Path, source: &Server) -> Result<Vec<Definition>> {
    let banner = run(Command::new(program).arg("--version"), program).await?;
    let number =
        banner.split([' ', '.']).find_map(|word| word.split(|c: char| !c.is_ascii_digit()).next()?.parse::<u32>().ok());
    let version = number.with_context(|| format!("{} is not pg_dump", program.display()))?;
    ensure!(version >= source.version, "pg_dump {version} is too old for PostgreSQL {}", source.version);

    let address = &source.endpoint.address;
    let mut command = Command::new(program);
    command.args(["--schema-only", "--no-password", "--encoding=UTF8", "--no-tablespaces", "--no-subscriptions"]);
    command.args(["--exclude-schema=meridian_migration", "--dbname", &address.public_string()]);
    // These could lead it to another server than this command's.
    command.env_remove("PGHOSTADDR").env_remove("PGSERVICE");
    command.env("PGOPTIONS", "-c standard_conforming_strings=on");
    command.envs(address.password().map(|password| ("PGPASSWORD", password)));
    Ok(split(&run(&mut command, program).await?))
}

async fn run(command: &mut Command, program: &Path) -> Result<String> {
    let output = match command.stdin(Stdio::null()).kill_on_drop(true).output().await {
        Err(error) if error.kind() == ErrorKind::NotFound => bail!("{} was not found", program.display()),
        output => output.with_context(|| format!("cannot run {}", program.display()))?,
    };
    ensure!(
        output.status.success(),
        "pg_dump has failed: {}",
        printable(String::from_utf8_lossy(&output.stderr).trim())
    );
    String::from_utf8(output.stdout).context("pg_dump's output is not UTF-8")
}

/// Cuts a dump at the comment before each object, and drops psql's commands. Quoted text may resemble either.
fn split(dump: &str) -> Vec<Definition> {
    let mut definitions = Vec::new();
    let mut current = Definition::required("the dump's settings".to_owned(), String::new());
    let mut open_quote = None;
    for line in dump.split_inclusive('\n') {
        match (&open_quote, line.strip_prefix(HEADER)) {
            (None, Some(header)) => {
                definitions.push(std::mem::replace(&mut current, Definition::required(object(header), String::new())));
            }
            (None, None) if line.starts_with('\\') || line.starts_with("--") => {}
            _ => {
                open_quote = scan(line, open_quote);
                current.statements.push_str(line);
            }
        }
    }
    definitions.push(current);
    definitions
}

/// The delimiter of the quoted text that is still open at the end of a line. `pg_dump` doubles the quotes within it.
fn scan<'a>(mut rest: &'a str, mut open_quote: Option<&'a str>) -> Option<&'a str> {
    loop {
        if let Some(delimiter) = open_quote {
            let Some((_, after)) = rest.split_once(delimiter) else { return open_quote };
            rest = after;
        }

        // pg_dump quotes each name that has a dollar sign, so a bare one is a parameter or starts a tag.
        rest = &rest[rest.find(['\'', '"', '$'])?..];
        let tag =
            rest[1..].find(|c: char| !c.is_alphabetic() && c != '_').filter(|end| rest[1 + end..].starts_with('$'));
        let length = match (rest.starts_with('$'), tag) {
            (false, _) => Some(1),
            (true, tag) => tag.map(|end| end + 2),
        };
        open_quote = length.map(|length| &rest[..length]);
        rest = &rest[length.unwrap_or(1)..];
    }
}

/// Turns `orders; Type: TABLE; Schema: public; Owner: alice` into `TABLE orders in schema public`.
fn object(header: &str) -> String {
    let header = header.trim_end();
    let parts = header.rsplit_once("; Type: ").and_then(|(name, rest)| {
        let (kind, rest) = rest.split_once("; Schema: ")?;
        Some((name, kind, rest.split_once("; Owner:")?.0))
    });
    printable(&match parts {
        Some((name, kind, "-")) => format!("{kind} {name}"),
        Some((name, kind, schema)) => format!("{kind} {name} in schema {schema}"),
        None => header.to_owned(),
    })
}

#[cfg(test)]
mod tests {
    #[test]
    fn quoted_text_is_not_cut() {
        let function = "CREATE FUNCTION \"f$\"(int) AS $_$ SELECT $1, '$$\n-- Name: x\n\\y $_$;\n";
        let comment = "COMMENT ON TABLE t IS 'it''s\n-- Name: y';\n";
        let dump = format!(
            "\\restrict key\nSET a = 1;\n--\n-- Name: f$(integer); Type: FUNCTION; Schema: s; Owner: o\n--\n{function}\
             -- Name: TABLE t; Type: COMMENT; Schema: -; Owner: \n{comment}\\unrestrict key\n"
        );

        let found = Vec::from_iter(super::split(&dump).into_iter().map(|found| [found.object, found.statements]));
        let expected = [
            ["the dump's settings", "SET a = 1;\n"],
            ["FUNCTION f$(integer) in schema s", function],
            ["COMMENT TABLE t", comment],
        ];
        assert_eq!(found, expected);
    }
}
