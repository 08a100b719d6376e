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

/// Returns a script's standard output, or its standard error as the error.
async fn script(node: &Node, format: &str, text: &str) -> Result<String> {
    let mut file = tempfile::NamedTempFile::new()?;
    file.write_all(text.as_bytes())?;
    let arguments = ["sql", "--port", &node.sql_port.to_string(), "--format", format];
    let output = meridian().args(arguments).stdin(file.reopen()?).output().await?;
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
    ] {
        let output = script(&node, "table", &format!("\\{command}")).await.context(command)?;
        assert!(output.contains(expected), "\\{command}:\n{output}");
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
        self.keyboard.write_all(keys.as_bytes())?;
        let mut seen = String::new();
        while !seen.split_once(expected).is_some_and(|(_, rest)| rest.contains("> ")) {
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
    command.env("MERIDIAN_HISTORY", &history).env("TMPDIR", directory.path());

    let mut terminal = Terminal::open(command)?;
    terminal.enter("", &format!("Console: http://127.0.0.1:{http_port}/"))?;
    terminal.enter("SELECT sum(balance)\rFROM acc\t;\r", "100000")?;
    terminal.enter("\\demo stop amsterdam\r", &format!("at 127.0.0.1:{}", sql_port + 1))?;
    terminal.enter("\x1b[A\x1b[A\r", "100000")?;
    terminal.enter("\\demo start 1\r", &format!("{http_port}/  running"))?;
    terminal.enter("BEGIN; SELECT 1 / 0, 'my password';\r", "22012")?;
    terminal.enter("COMMIT;\r", "ROLLBACK")?;
    terminal.keyboard.write_all(b"\\q\r")?;
    assert!(terminal.process.wait().await?.success());

    let history = std::fs::read_to_string(history)?;
    assert!(history.contains("accounts") && !history.contains("password"), "{history}");
    Ok(())
}
