//! `meridian sql`, in scripts and on the demo's terminal.

use std::fs::File;
use std::io::{Read, Write};
use std::os::fd::FromRawFd;
use std::ptr::null_mut;
use std::sync::mpsc::{Receiver, channel};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use tokio::process::{Child, Command};

use crate::support::{Node, free_ports, meridian};

/// Replaces 41 with 42, and saves only if it finds one.
const EDITOR: &str = r#"sh -c 'if grep -q 41 "$0"; then text=$(sed s/41/42/ "$0"); echo "$text" >"$0"; fi'"#;

/// Returns a script's standard output, or its standard error as the error.
async fn script(node: &Node, format: &str, text: &str) -> Result<String> {
    let mut file = tempfile::NamedTempFile::new()?;
    file.write_all(text.as_bytes())?;
    let arguments = ["sql", "--port", &node.sql_port.to_string(), "--format", format];
    let output = meridian().args(arguments).env("PSQL_EDITOR", EDITOR).stdin(file.reopen()?).output().await?;
    ensure!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    Ok(String::from_utf8(output.stdout)?)
}

#[tokio::test]
async fn scripts_print_each_format_and_stop_at_an_error() -> Result<()> {
    let data = tempfile::tempdir()?;
    let node = Node::start(data.path()).await?;
    let load = "\u{feff}CREATE TABLE t (n numeric,\ns text);\nCOPY t FROM STDIN;\n1.50\t\n2\t\\N\nNaN\ta,\"\\033\n\\.\nSELECT x;\nDROP TABLE t;";
    let error = script(&node, "table", load).await.unwrap_err().to_string();
    assert!(error.contains("line 8: ERROR:") && error.contains("42703"), "{error}");

    let query = "SELECT * FROM t ORDER BY n";
    assert_eq!(script(&node, "csv", query).await?, "n,s\n1.50,\"\"\n2,\nNaN,\"a,\"\"\x1b\"\n");
    let json = script(&node, "json", query).await?.replace([' ', '\n'], "");
    assert_eq!(json, r#"[{"n":1.50,"s":""},{"n":2,"s":null},{"n":"NaN","s":"a,\"\u001b"}]"#);
    let table = script(&node, "table", query).await?;
    assert!(table.contains("  NaN | a,\"\\u{1b}\n(3 rows)"), "{table}");
    Ok(())
}

#[tokio::test]
async fn describe_commands_find_their_objects() -> Result<()> {
    let data = tempfile::tempdir()?;
    let node = Node::start(data.path()).await?;
    let schema = r#"CREATE TYPE mood AS ENUM ('ok'); CREATE TABLE "It's" (id serial PRIMARY KEY, m mood);
        CREATE TABLE child (id int REFERENCES "It's"); CREATE VIEW seen AS SELECT 42; CREATE ROLE alice;
        CREATE MATERIALIZED VIEW kept AS SELECT 1; GRANT SELECT ON child TO alice; COMMENT ON TABLE child IS 'young';
        CREATE FUNCTION format(text, name, name) RETURNS text LANGUAGE plpgsql AS $$ BEGIN RAISE 'overload'; END $$;
        CREATE SCHEMA other; CREATE TABLE other.whole (k text COLLATE "POSIX", v text) PARTITION BY LIST (k);
        CREATE TABLE other.part PARTITION OF other.whole FOR VALUES IN ('a');
        INSERT INTO other.whole VALUES ('a', repeat('x', 20480));
        CREATE FUNCTION twice(n int) RETURNS int LANGUAGE sql AS $$ SELECT 2 * n; $$; CREATE EXTENSION pg_trgm"#;
    script(&node, "table", schema).await?;

    for (command, expected) in [
        ("d \"It's\"", "child FOREIGN KEY"),
        ("d+ child", "CREATE TABLE"),
        ("d+ seen", "42"),
        ("dt+ PUBLIC.ch*", "young\n(1 row)"),
        ("d", "(5 rows)"),
        ("di", "It's_pkey"),
        ("dv", "seen"),
        ("dm", "kept"),
        ("ds", "It's_id_seq"),
        ("dp", "alice=r"),
        ("df+", "n integer"),
        ("dT+", "mood"),
        ("dn+", "public"),
        ("du+", "alice"),
        ("dx+", "pg_trgm"),
        ("l+", "postgres"),
        ("d other.whole", "| POSIX"),
        ("d other.whole", "Partition key:\n    LIST (k)\nChildren:\n    other.part FOR VALUES IN ('a')"),
        ("d other.part", "Partition of:\n    other.whole FOR VALUES IN ('a')"),
        ("dt+ other.part", "| 20 kB"),
        ("sf twice", "CREATE OR REPLACE FUNCTION public.twice(n integer)\n"),
        ("sf+ twice(int)", "\n         LANGUAGE sql\n1       AS $function$"),
        ("h", "SHOW RANGES"),
        ("h drop tab", "Command:     DROP TABLE\n"),
        ("h Backup database shop", "INTO [{LATEST"),
        ("h nonsense", "No help available"),
    ] {
        let output = script(&node, "table", &format!("\\{command}")).await.context(command)?;
        assert!(output.contains(expected), "\\{command}:\n{output}");
    }
    Ok(())
}

#[tokio::test]
async fn commands_act_on_the_unfinished_statement_or_else_the_last() -> Result<()> {
    let data = tempfile::tempdir()?;
    let node = Node::start(data.path()).await?;

    for (text, expected) in [
        ("SELECT 1 a \\gx\n\\g", "-[ RECORD 1 ]\n a | 1\n(1 row)\n\na\n1\n"),
        ("SELECT 1\n\\echo between\n+ 1 a;", "between\na\n2\n"),
        ("SELECT 1 a; SELECT (2 \\r\n\\p", "a\n1\nSELECT 1 a;\n"),
        ("SELECT 41 a;\n\\e", "a\n41\na\n42\n"),
        ("SELECT 41 \\e\n+ 1 a;", "a\n43\n"),
        ("SET standard_conforming_strings = off; SELECT length('a\\'b\\r\nc\\'d') a;", "a\n8\n"),
        ("SELECT length('C:\\') a \\g", "a\n3\n"),
        ("SELECT 5 a;\n\\e", "a\n5\n"),
        ("SELECT 5 \\e\n+ 1 a;", "a\n6\n"),
        ("CREATE SEQUENCE s; SELECT nextval('s') a \\watch 0.001 c=2", "a\n1\na\n2\n"),
    ] {
        assert_eq!(script(&node, "csv", text).await.context(text)?, expected, "{text}");
    }

    for (text, expected) in [
        ("SELECT 1 / (5 - nextval('s')) \\watch 0.001", "22012"),
        ("\\watch", "empty query"),
        ("SELECT 1 \\watch -1", "number of seconds"),
        ("\\sf missing", "42883"),
        ("\\restrict key\nSELECT 41 \\e", "restricted"),
    ] {
        let error = script(&node, "csv", text).await.unwrap_err().to_string();
        assert!(error.contains(expected), "{text}: {error}");
    }
    Ok(())
}

/// A process in the foreground of a pseudo-terminal.
struct Terminal {
    process: Child,
    keyboard: File,
    screen: Receiver<Vec<u8>>,
}

impl Terminal {
    fn open(mut command: Command) -> Result<Terminal> {
        let (mut ours, mut theirs) = (0, 0);
        // SAFETY: both descriptors are new, and the child makes only system calls before it executes.
        let (keyboard, device) = unsafe {
            ensure!(libc::openpty(&raw mut ours, &raw mut theirs, null_mut(), null_mut(), null_mut()) == 0);
            command.pre_exec(|| {
                // The leader of a process group cannot start a session.
                libc::setpgid(0, libc::getpgid(libc::getppid()));
                libc::setsid();
                libc::ioctl(0, libc::TIOCSCTTY as _, 0);
                Ok(())
            });
            (File::from_raw_fd(ours), File::from_raw_fd(theirs))
        };
        command.env("TERM", "xterm").stdin(device.try_clone()?).stdout(device.try_clone()?).stderr(device);

        let (mut reader, (sender, screen)) = (keyboard.try_clone()?, channel());
        std::thread::spawn(move || {
            let mut buffer = [0; 4096];
            while let Ok(count @ 1..) = reader.read(&mut buffer) {
                let _ = sender.send(buffer[..count].to_vec());
            }
        });
        Ok(Terminal { process: command.spawn()?, keyboard, screen })
    }

    /// Types, and waits for a text and the prompt after it.
    fn enter(&mut self, keys: &str, expected: &str) -> Result<()> {
        self.enter_until(keys, expected, "> ")
    }

    fn enter_until(&mut self, keys: &str, expected: &str, end: &str) -> Result<()> {
        self.keyboard.write_all(keys.as_bytes())?;
        let mut seen = String::new();
        while !seen.split_once(expected).is_some_and(|(_, rest)| rest.contains(end)) {
            let more = self.screen.recv_timeout(Duration::from_secs(120));
            seen += &String::from_utf8_lossy(&more.with_context(|| format!("no {expected:?} in {seen:?}"))?);
        }
        Ok(())
    }
}

#[tokio::test]
async fn the_demo_opens_a_shell_that_outlives_its_node() -> Result<()> {
    let directory = tempfile::tempdir()?;
    let ([sql_port, ..], [http_port, ..]) = (free_ports::<3>(), free_ports::<3>());
    let (mut command, history) = (meridian(), directory.path().join("history"));
    command.args(["demo", "--with-load", "--sql-port", &sql_port.to_string(), "--http-port", &http_port.to_string()]);
    command.env("MERIDIAN_HISTORY", &history).env("PSQL_EDITOR", EDITOR).env("TMPDIR", directory.path());

    let mut terminal = Terminal::open(command)?;
    terminal.enter("", &format!("Console: http://127.0.0.1:{http_port}/"))?;
    terminal.enter("SELECT sum(balance)\rFROM acc\t;\r", "100000")?;
    terminal.enter("\\demo stop amsterdam\r", &format!("at 127.0.0.1:{}", sql_port + 1))?;
    terminal.enter("\x1b[A\x1b[A\r", "100000")?;
    terminal.enter("\\demo start 1\r", &format!("{http_port}/  running"))?;
    terminal.enter("BEGIN; SELECT 1 / 0, 'my password';\r", "22012")?;
    terminal.enter("COMMIT;\r", "ROLLBACK")?;
    terminal.enter(" SELECT 600 \\p\r", "bank-")?;
    terminal.enter_until("+ 54 \\watch 1000\r", "654", "(1 row)")?;
    terminal.enter("\x03", "bank=")?;
    terminal.enter(" SELECT 600 + 41 \\d missing\r", "no relation")?;
    terminal.enter("\\e\r", "600 + 42")?;
    terminal.enter(";\r", "642")?;
    terminal.keyboard.write_all(b"\\q\r")?;
    assert!(terminal.process.wait().await?.success());

    let history = std::fs::read_to_string(history)?;
    assert!(history.contains("accounts") && !history.contains("password") && !history.contains("600"), "{history}");
    Ok(())
}

#[tokio::test]
#[ignore = "slow"]
async fn the_global_sample_survives_the_loss_of_its_primary_region() -> Result<()> {
    let directory = tempfile::tempdir()?;
    let ([sql_port, ..], [http_port, ..]) = (free_ports::<9>(), free_ports::<9>());
    let mut command = meridian();
    command.args(["demo", "--global", "--sql-port", &sql_port.to_string(), "--http-port", &http_port.to_string()]);
    command.env("MERIDIAN_HISTORY", "").env("TMPDIR", directory.path());

    let mut terminal = Terminal::open(command)?;
    terminal.enter("", "To lose a region")?;
    // No range depends on any one region.
    terminal.enter("SHOW CRITICAL LOCALITIES;\r", "(0 rows)")?;

    terminal.enter("\\demo stop us-west\r", &format!("at 127.0.0.1:{}", sql_port + 1))?;
    terminal.enter("UPDATE orders SET quantity = quantity + 1;\r", "UPDATE 180")?;
    terminal.enter("INSERT INTO customers (email) VALUES ('new@example.com');\r", "INSERT 0 1")?;
    terminal.enter("INSERT INTO products VALUES (21, 'vase', 9);\r", "INSERT 0 1")?;
    terminal.enter("INSERT INTO restocks (product_id, quantity) VALUES (21, 5);\r", "INSERT 0 1")?;
    terminal.enter("SELECT sum(quantity) FROM restocks;\r", " 2005")
}
