//! `meridian import` and `meridian export`.

use std::fs;
use std::path::PathBuf;

use anyhow::Result;
use tempfile::TempDir;
use tokio_postgres::Client;

use crate::support::{Node, meridian, repository, run};

const PEOPLE: &str = r#"(1,Zoë,2024-01-31,1234.5) (2,"a,b",,-7)"#;
const PEOPLE_CSV: &str = "id,full_name,born,amount\n1,Zoë,2024-01-31,1234.5\n2,\"a,b\",,-7\n";

/// A file, flags, and the rows that the table gets.
const ACCEPTED: &[(&str, &str, &str)] = &[
    (PEOPLE_CSV, "", PEOPLE),
    ("\u{feff}sep=;\r\nID;Full Name;Born;Amount\r\n1;Zoë;31.01.2024;1.234,5\r\n\r\n2;a,b;;−7\r\n;;;\r\n", "", PEOPLE),
    ("\"Report\r\ramount\tborn\tfull-name\tid\t\r1,234.5\t1/31/2024\tZoë\t1.0\t\r(7)\t\ta,b\t2", "", PEOPLE),
    ("id, full_name, born, amount\n1, Zoë, 31 Jan 2024, 1 234.5\n  \n2, \"a,b\", , 7-\n", "", PEOPLE),
    ("1| Zoë |20240131|1234.5\n2|a,b|n/a|-7\n", "--no-header --trim --null n/a", PEOPLE),
    ("Title\nx;y;z\n5;6;7\n", "--skip-lines 1 --columns amount,,id", "(7,,,5)"),
    ("id\tamount\n1\t1.234\n", "", "(1,,,1.234)"),
    ("id,other\n1,2\n", "--ignore-unknown-columns", "(1,,,)"),
    ("id,full_name,amount\n1,\"\",\"\"\n2,,1.234\n", "", r#"(1,"",,) (2,,,1.234)"#),
    ("id;born;amount\n1;01/02/2024;1,234\n", "--date-order dmy --decimal comma", "(1,,2024-02-01,1.234)"),
    ("id;born;amount\n1;01/02/2024;1,234\n", "--date-order mdy --decimal point", "(1,,2024-01-02,1234)"),
    ("id,born\n1,1-Feb-65\n2,1.2.24\n", "--date-order dmy --century-start 1930", "(1,,1965-02-01,) (2,,2024-02-01,)"),
];

/// A file, and parts of its error.
const REFUSED: &[(&[u8], [&str; 2])] = &[
    (b"id,born\n1,\n\n2,01/02/2024\n", ["line 4, column \"born\"", "--date-order"]),
    (b"id,born\n1,31/01/24\n", ["line 2", "--century-start"]),
    (b"id,born\n1,45323\n", ["line 2", "a number, not a date"]),
    (b"id,amount\n1,\"1,234\"\n", ["line 2", "--decimal"]),
    (b"id;amount\n1;1.234\n", ["line 2", "--decimal"]),
    (b"id\tamount\r\n1\t1.234\r\n", ["line 2", "--decimal"]),
    (b"id\n1.000\n", ["line 2", "--decimal"]),
    (b"id,amount\n1,1.234\n2,\"2,5\"\n", ["\"1.234\" in line 2 is ambiguous", "--decimal"]),
    (b"id,amount,full_name\n1,2,5,\n", ["line 2", "expected 3 fields, found 4"]),
    (b"id,full_name\n1,\"a\n2,b\n", ["line 2", "never closed"]),
    (b"id,other\n1,2\n", ["\"other\"", "--ignore-unknown-columns"]),
    (b"id,\n1,2\n", ["line 2", "no name"]),
    (b"id,ID\n1,2\n", ["line 1", "twice"]),
    (b"1,a,,\n", ["no header", "--no-header"]),
    (b"id,full_name\n1,\xC3\xA9\n2,\xE9\n", ["line 3", "--encoding"]),
    (b"id,full_name\n1,\xC8\xE2\xE0\xED\n", ["line 2", "--encoding"]),
    (b"Title\nid,full_name,born\n1,\"a\r\nb\",\n\n2,,2024-02-30\n", ["line 6, column \"born\"", "22008"]),
    (b"id\n1\n\n1\n", ["line 4", "23505"]),
    (b"id,born\n1,\nid,born,amount\n2,,\n", ["line 3", "expected 2 fields"]),
    (b"id,born\n1,Jan 5 24 10:00 +0100\n", ["line 2", "four-digit year"]),
    // This constraint fails only at the commit.
    (b"id,full_name\n1,a\n2,a\n", ["t_full_name_key", "23505"]),
    (b"PAR1 and no footer", ["Parquet", "incomplete"]),
];

/// A file, flags, and the types and rows of the table that is created for it.
const CREATED: &[(&str, &str, &str)] = &[
    (PEOPLE_CSV, "", r#"int8 text date numeric: (1,Zoë,2024-01-31,1234.5) (2,"a,b",,-7)"#),
    (
        "zip|phone|long|code|empty\n1|2|3|4|5\n007|+49|12345678901234567890123|12e3|\"\"\n",
        "",
        r#"text text numeric text text: (007,+49,12345678901234567890123,12e3,"") (1,2,3,4,5)"#,
    ),
    (
        "a,b,c,d\n2024-02-30,2024-01-31T10:00+01,2024-01-31T10:00:00.1234567,2024-01-31T10:00\n",
        "",
        r#"text text text timestamp: (2024-02-30,2024-01-31T10:00+01,2024-01-31T10:00:00.1234567,"2024-01-31 10:00:00")"#,
    ),
    (
        "Title\na;b\n1.234,5;01.02.2024\n",
        "--skip-lines 1 --decimal comma --date-order dmy",
        "numeric date: (1234.5,2024-02-01)",
    ),
    ("select,\"a\"\" int); --\"\ntrue,\n", "", "bool text: (t,)"),
];

/// Two gzip members, with the lines `id`, `1` and `2`.
const GZIP_MEMBERS: [&[u8]; 2] = [
    b"\x1f\x8b\x08\x00\x00\x00\x00\x00\x02\x03\xcb\x4c\xe1\x32\xe4\x02\x00\x0f\xe9\x5b\xcd\x05\x00\x00\x00",
    b"\x1f\x8b\x08\x00\x00\x00\x00\x00\x02\x03\x33\xe2\x02\x00\x90\xaf\x7c\x4c\x02\x00\x00\x00",
];

const ALL_TYPES: &str = r#"
    CREATE DOMAIN price AS numeric(38, 10);
    CREATE TABLE source ("a ""b" text, yes bool, small int2, big int8, f4 float4, f8 float8, fixed price, free numeric,
        bytes bytea, day date, clock time, local timestamp, instant timestamptz, span interval, id uuid, doc jsonb,
        list text[], padded char(3), cash money, twice int GENERATED ALWAYS AS (small * 2) STORED);
    CREATE TABLE t (LIKE source INCLUDING ALL);
    INSERT INTO source VALUES (E'\uFEFF "é",\t\\N\r\n\\.\n', true, -32768, 9223372036854775807, 0.1, 1e-300,
        -1234567890123456789012345678.0123456789, 1.230, '\x00ff', '0001-02-03', '23:59:59.999999', '9999-12-31 01:02:03.4',
        '1800-01-01 00:00+00', '-1 month 2 days -3 s', gen_random_uuid(), '{"a": [1.50, null]}', '{a,NULL,"b,\""}', 'x', -1234.5);
    INSERT INTO source VALUES ('', false, 0, 0, 'NaN', '-Infinity', 0, 'NaN', '');
    INSERT INTO source VALUES (NULL), ('NULL'), (' '), ('\.');
    INSERT INTO source SELECT repeat('x', 2000) || n FROM generate_series(1, 600) n;
    ALTER ROLE postgres SET TimeZone = 'America/New_York';
    ALTER ROLE postgres SET DateStyle = 'SQL, DMY'"#;

struct Setup {
    node: Node,
    client: Client,
    directory: TempDir,
}

impl Setup {
    async fn new(schema: &str) -> Result<Setup> {
        let directory = tempfile::tempdir()?;
        let node = Node::start(&directory.path().join("data")).await?;
        let client = node.connect().await?;
        client.batch_execute(schema).await?;
        Ok(Setup { node, client, directory })
    }

    fn file(&self) -> PathBuf {
        self.directory.path().join("file")
    }

    async fn run(&self, command: &str, flags: &str) -> Result<()> {
        let (file, port) = (self.file().display().to_string(), self.node.sql_port.to_string());
        run(&Vec::from_iter([command, &file, "--port", &port].into_iter().chain(flags.split_whitespace()))).await
    }

    /// Imports into the table `t`, and returns all its rows.
    async fn import(&self, contents: &[u8], flags: &str) -> Result<String> {
        fs::write(self.file(), contents)?;
        self.run("import", &format!("--table t {flags}")).await?;
        self.rows("t").await
    }

    /// Imports into a new table `t`, and returns its column types and rows.
    async fn create(&self, contents: &[u8], flags: &str) -> Result<String> {
        const TYPES: &str = "SELECT string_agg(typname::text, ' ' ORDER BY attnum) FROM pg_attribute
            JOIN pg_type ON pg_type.oid = atttypid WHERE attrelid = 't'::regclass AND attnum > 0";

        self.client.batch_execute("DROP TABLE IF EXISTS t").await?;
        let rows = self.import(contents, &format!("--create {flags}")).await?;
        Ok(format!("{}: {rows}", self.client.query_one(TYPES, &[]).await?.get::<_, String>(0)))
    }

    async fn rows(&self, table: &str) -> Result<String> {
        let rows = self.client.query(&format!("SELECT r::text FROM {table} r ORDER BY 1"), &[]).await?;
        Ok(Vec::from_iter(rows.iter().map(|row| row.get::<_, String>(0))).join(" "))
    }
}

#[tokio::test]
async fn csv_is_read_as_people_save_it_or_refused_whole() -> Result<()> {
    let schema =
        "CREATE TABLE t (id int PRIMARY KEY, full_name text UNIQUE INITIALLY DEFERRED, born date, amount numeric)";
    let setup = Setup::new(schema).await?;
    for (contents, parts) in REFUSED {
        let error = setup.import(contents, "").await.expect_err(parts[1]).to_string();
        assert!(parts.iter().chain(&["nothing was imported"]).all(|part| error.contains(part)), "{parts:?}: {error}");
        assert_eq!(setup.rows("t").await?, "");
    }
    let headless = setup.import(b"1,a\n2,b\n", "--columns id,full_name").await;
    assert!(headless.expect_err("its first line is data").to_string().contains("--no-header"));

    for (contents, flags, expected) in ACCEPTED {
        assert_eq!(setup.import(contents.as_bytes(), &format!("--truncate {flags}")).await?, *expected, "{contents}");
    }

    let marked = Vec::from_iter(format!("\u{feff}{PEOPLE_CSV}").encode_utf16().flat_map(u16::to_le_bytes));
    let unmarked = Vec::from_iter(PEOPLE_CSV.encode_utf16().flat_map(u16::to_be_bytes));
    let western = Vec::from_iter(PEOPLE_CSV.chars().map(|character| character as u8));
    for contents in [marked, unmarked, western] {
        assert_eq!(setup.import(&contents, "--truncate").await?, PEOPLE);
    }

    // The server has most of these rows when the last one fails.
    let long = String::from_iter((3..2000).map(|id| format!("{id},{id:0200}\n")));
    for flags in ["", "--truncate"] {
        let failed = setup.import(format!("id,full_name\n{long}Total,\n").as_bytes(), flags).await;
        assert!(failed.expect_err("the last row is invalid").to_string().contains("line 1999"));
        assert_eq!(setup.rows("t").await?, PEOPLE);
    }
    setup.node.kill().await
}

#[tokio::test]
async fn exports_import_unchanged() -> Result<()> {
    let setup = Setup::new(ALL_TYPES).await?;
    for flags in ["--format parquet", "--null NULL --no-header"] {
        setup.run("export", &format!("--table source --overwrite {flags}")).await?;
        setup.run("import", &format!("--table t --truncate {flags}")).await?;
        assert!(setup.rows("t").await? == setup.rows("source").await?, "{flags}");
    }

    setup.run("export", "--table source --overwrite --delimiter tab").await?;
    setup.run("import", "--table t --truncate --keep-blank-rows").await?;
    assert!(setup.rows("t").await? == setup.rows("source").await?);
    setup.node.kill().await
}

#[tokio::test]
async fn formulas_are_escaped_and_a_failed_export_keeps_the_file() -> Result<()> {
    let schema = r#"CREATE VIEW v ("=name", n) AS VALUES ('=1+1', -1), (' @x', 2), ('-3', NULL), ('a=b', 4)"#;
    let setup = Setup::new(schema).await?;
    setup.run("export", "--table v --escape-formulas --bom").await?;

    assert!(setup.run("export", "--table v").await.expect_err("it exists").to_string().contains("--overwrite"));
    for value in ["'infinity'::date", "'NaN'::numeric(5,2)", "make_date(-44,3,15)", "make_date(-44,3,15)::timestamptz"]
    {
        let failed = setup.run("export", &format!("--overwrite --format parquet --query VALUES({value})")).await;
        assert!(failed.expect_err(value).to_string().contains("cast the column to text"));
    }

    assert_eq!(fs::read_to_string(setup.file())?, "\u{feff}\"'=name\",n\n\"'=1+1\",-1\n\"' @x\",2\n\"'-3\",\na=b,4\n");
    assert_eq!(setup.directory.path().read_dir()?.count(), 2, "no temporary file is left");
    setup.node.kill().await
}

#[tokio::test]
async fn an_export_can_read_the_past() -> Result<()> {
    let setup = Setup::new("CREATE TABLE t AS SELECT 1 AS n").await?;
    let then: String = setup.client.query_one("SELECT replace(now()::text, ' ', 'T') FROM t", &[]).await?.get(0);
    setup.client.batch_execute("UPDATE t SET n = 2").await?;

    setup.run("export", &format!("--table t --as-of {then}")).await?;
    assert_eq!(fs::read_to_string(setup.file())?, "n\n1\n");
    setup.node.kill().await
}

/// pyarrow wrote the file, with INT96 timestamps and Zstandard. Its second row has only NULLs.
#[tokio::test]
async fn parquet_of_another_writer_is_read() -> Result<()> {
    let schema =
        "CREATE TABLE t (whole int, category text, grid int[], doc jsonb, until timestamp, span interval, id uuid)";
    let setup = Setup::new(schema).await?;
    let contents = fs::read(repository().join("pgwire-server/tests/server/pyarrow.parquet"))?;

    let expected = concat!(
        r#"(,,,,,,) (12,red,"{{1,2},{3,NULL}}","{""map"": {""k"": 1}, ""tags"": [""a"", null]}","9999-12-31 00:00:00","#,
        "-00:00:01.5,00010203-0405-0607-0809-0a0b0c0d0e0f)"
    );
    assert_eq!(setup.import(&contents, "").await?, expected);
    setup.node.kill().await
}

#[tokio::test]
async fn gzip_is_read_whole_and_mixed_dates_are_reported() -> Result<()> {
    let setup = Setup::new("CREATE TABLE t (id int, born date, died date)").await?;
    let whole = GZIP_MEMBERS.concat();
    assert_eq!(setup.import(&whole, "").await?, "(1,,) (2,,)");

    let mut wrong_checksum = whole.clone();
    wrong_checksum[whole.len() - 5] ^= 1;
    for contents in [&wrong_checksum[..], &whole[..whole.len() - 1], &whole[..GZIP_MEMBERS[0].len() + 3]] {
        let error = setup.import(contents, "--truncate").await.expect_err("it is damaged").to_string();
        assert!(error.contains("gzip file is damaged"), "{error}");
        assert_eq!(setup.rows("t").await?, "(1,,) (2,,)");
    }

    fs::write(setup.file(), "id,born,died\n1,31/01/2024,01/31/2024\n2,01/31/2024,02/02/2024\n")?;
    let port = setup.node.sql_port.to_string();
    let output = meridian().args(["import", "--table", "t", "--port", &port]).arg(setup.file()).output().await?;
    let warning = String::from_utf8(output.stderr)?;
    assert!(output.status.success(), "{warning}");
    assert!(warning.contains("warning: column \"born\" mixes date orders") && !warning.contains("died"), "{warning}");

    let misnamed = setup.file().with_extension("gz");
    let output = meridian().args(["export", "--table", "t", "--port", &port]).arg(misnamed).output().await?;
    assert!(String::from_utf8(output.stderr)?.contains("warning: the file is not compressed"));
    setup.node.kill().await
}

#[tokio::test]
async fn a_created_table_loses_nothing_and_a_failure_leaves_none() -> Result<()> {
    let setup = Setup::new("").await?;
    for (contents, flags, expected) in CREATED {
        assert_eq!(setup.create(contents.as_bytes(), flags).await?, *expected);
    }

    // Only the server rejects the last file.
    for (contents, part) in [
        ("Title\na;b\n1;2\n", "--skip-lines"),
        ("1,a\n", "--no-header"),
        ("a,a\n", "twice"),
        ("name\nzero\0byte\n", "22021"),
    ] {
        let error = setup.create(contents.as_bytes(), "").await.expect_err(part).to_string();
        assert!(error.contains(part), "{error}");
    }
    assert!(setup.import(b"a\n1\n", "").await.expect_err("there is no table").to_string().contains("--create"));
    setup.node.kill().await
}

/// pyarrow wrote the file's one row, with INT96 timestamps, page checksums and no compression.
#[tokio::test]
async fn nested_parquet_is_read_exactly_or_refused_whole() -> Result<()> {
    const ROW: &str = concat!(
        r#"(checksummed,"[1,2.5]","{""9999-12-31 00:00:00""}","{""id"":""00010203-0405-0607-0809-0a0b0c0d0e0f"","#,
        r#"""map"":{""k"":""9999-12-31T00:00:00""},""x"":""NaN""}",123456792,"0001-12-31 BC",1970-01-01T00:00:00.000000001)"#
    );
    let schema = "CREATE EXTENSION vector;
        CREATE TABLE t (label text, embedding vector(2), times timestamp[], doc json, whole int, day date, exact text)";
    let setup = Setup::new(schema).await?;
    let contents = fs::read(repository().join("pgwire-server/tests/server/nested.parquet"))?;
    assert_eq!(setup.import(&contents, "").await?, ROW);

    // In the footer, 0x16 0x02 is a count of one.
    let no_rows_in_file = zeroed(&contents, b"\x16\x02\x19\x1c", 1);
    let damaged = [
        (zeroed(&contents, b"checksummed", 0), "checksum mismatch"),
        (zeroed(&contents, b"element\x15\x00\x16\x02", 10), "counts 0 values"),
        (zeroed(&no_rows_in_file, b"\x16\x02\x26\x08", 1), "counts 0 rows, but the pages"),
        (no_rows_in_file, "counts 0 rows, but its row groups"),
    ];
    for (contents, part) in damaged {
        let error = setup.import(&contents, "--truncate").await.expect_err(part).to_string();
        assert!(error.contains(part), "{error}");
        assert_eq!(setup.rows("t").await?, ROW);
    }

    let miscounted_but_whole = zeroed(&contents, b"label\x15\x00\x16\x02", 8);
    assert_eq!(setup.import(&miscounted_but_whole, "--truncate").await?, ROW);

    let created = setup.create(&contents, "").await?;
    assert!(created.starts_with("text _float4 _timestamp json float4 date text: (checksummed,"), "{created}");
    setup.node.kill().await
}

/// A copy of a file, with one byte of a pattern set to zero.
fn zeroed(contents: &[u8], pattern: &[u8], offset: usize) -> Vec<u8> {
    let start = contents.windows(pattern.len()).position(|bytes| bytes == pattern).expect("the file has the pattern");
    let mut copy = contents.to_vec();
    copy[start + offset] = 0;
    copy
}
