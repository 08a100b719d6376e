//! The `\d` commands and `\sf`, as queries of `pg_catalog`.
//!
//! Function names are qualified, or another role's overload on the search path would run with this session's privileges.

use std::io::{self, Write};

use anyhow::{Context, Result, ensure};
use postgres_protocol::escape::escape_literal;

use crate::output::{Format, Printer};
use crate::pattern::Pattern;
use crate::report::printable;
use crate::shell::Shell;

const RELATIONS: &str = "pg_catalog.pg_class c JOIN pg_catalog.pg_namespace n ON n.oid = c.relnamespace";
const KIND: &str = "CASE c.relkind WHEN 'v' THEN 'view' WHEN 'm' THEN 'materialized view' WHEN 'i' THEN 'index'
    WHEN 'I' THEN 'index' WHEN 'S' THEN 'sequence' WHEN 'c' THEN 'composite type' ELSE 'table' END";
const SIZE: &str = ", pg_catalog.pg_size_pretty(pg_catalog.pg_table_size(c.oid)) AS size";

/// What `\d NAME` prints below the columns. `$1` is the relation's OID.
const SECTIONS: [(&str, &str); 9] = [
    ("Partition key", "SELECT pg_catalog.pg_get_partkeydef($1::oid)"),
    (
        "Partition of",
        "SELECT pg_catalog.concat_ws(' ', inhparent::regclass::text, pg_catalog.pg_get_expr(relpartbound, inhrelid))
            FROM pg_inherits JOIN pg_class c ON c.oid = inhrelid WHERE inhrelid = $1 AND relispartition",
    ),
    (
        "Parents",
        "SELECT inhparent::regclass::text
            FROM pg_inherits JOIN pg_class c ON c.oid = inhrelid WHERE inhrelid = $1 AND NOT relispartition",
    ),
    (
        "Children",
        "SELECT pg_catalog.concat_ws(' ', inhrelid::regclass::text, pg_catalog.pg_get_expr(relpartbound, inhrelid))
            FROM pg_inherits JOIN pg_class c ON c.oid = inhrelid WHERE inhparent = $1",
    ),
    ("Indexes", "SELECT pg_catalog.concat(pg_catalog.pg_get_indexdef(indexrelid), CASE WHEN NOT indisvalid THEN ' INVALID' END)
            FROM pg_index WHERE $1 IN (indrelid, indexrelid)"),
    (
        "Constraints",
        "SELECT pg_catalog.format('%I %s', conname, pg_catalog.pg_get_constraintdef(oid))
            FROM pg_constraint WHERE conrelid = $1",
    ),
    (
        "Referenced by",
        "SELECT pg_catalog.format('%s %s', conrelid::regclass::text, pg_catalog.pg_get_constraintdef(oid))
            FROM pg_constraint WHERE confrelid = $1",
    ),
    ("Triggers", "SELECT pg_catalog.pg_get_triggerdef(oid) FROM pg_trigger WHERE tgrelid = $1 AND NOT tgisinternal"),
    (
        "Policies",
        "SELECT pg_catalog.concat(pg_catalog.quote_ident(polname), ' USING ' || pg_catalog.pg_get_expr(polqual, polrelid),
            ' WITH CHECK ' || pg_catalog.pg_get_expr(polwithcheck, polrelid)) FROM pg_policy WHERE polrelid = $1",
    ),
];

pub(crate) fn is_command(name: &str) -> bool {
    listing(name, &Pattern::default()).is_some()
}

pub(crate) async fn run(shell: &mut Shell, name: &str, argument: &str) -> Result<()> {
    let pattern = Pattern::parse(argument)?;
    if argument.is_empty() || !matches!(name, "d" | "d+") {
        return print(shell, &listing(name, &pattern).unwrap_or_default()).await;
    }

    let filter = pattern.in_schema("c.relname", "pg_catalog.pg_table_is_visible(c.oid)");
    let find = format!(
        "SELECT c.oid, pg_catalog.format('%I.%I', nspname, relname), {KIND}
        FROM {RELATIONS} WHERE {filter} ORDER BY 2"
    );
    let found = shell.session.rows(&find).await?;
    ensure!(!found.is_empty(), "no relation matches {}", printable(argument));
    for row in found {
        if let [Some(oid), Some(relation), Some(kind)] = &row[..] {
            describe(shell, oid, relation, kind, name == "d+").await?;
        }
    }
    Ok(())
}

/// `\sf`. The name needs argument types if it is overloaded. Lines are numbered from the start of the body.
pub(crate) async fn function(shell: &mut Shell, name: &str, is_numbered: bool) -> Result<()> {
    ensure!(!name.is_empty(), "function name is required");
    let kind = if name.contains('(') { "regprocedure" } else { "regproc" };
    let query = format!("SELECT pg_catalog.pg_get_functiondef({}::pg_catalog.{kind}::oid)", escape_literal(name));
    let definition = shell.session.rows(&query).await?.into_iter().flatten().flatten().next();
    let definition = definition.with_context(|| format!("{} has no definition", printable(name)))?;

    let mut printer = Printer::new(shell.format);
    let mut number = 0;
    for line in definition.split_terminator('\n') {
        if number > 0 || ["AS ", "BEGIN ", "RETURN "].iter().any(|start| line.starts_with(start)) {
            number += 1;
        }
        let margin = match number {
            _ if !is_numbered => String::new(),
            0 => " ".repeat(8),
            _ => format!("{number:<7} "),
        };
        printer.write(format!("{margin}{line}\n").as_bytes())?;
    }
    Ok(printer.flush()?)
}

/// The query of a command that lists objects. A `+` adds their comments, and the sizes of relations.
fn listing(command: &str, pattern: &Pattern) -> Option<String> {
    let size = if matches!(command, "d+" | "dt+" | "di+" | "dm+" | "ds+" | "dv+") { SIZE } else { "" };
    let relations = |kinds: &str, last: &str| {
        let filter = pattern.in_schema("c.relname", "pg_catalog.pg_table_is_visible(c.oid)");
        (
            format!("nspname AS schema, relname AS name, {KIND} AS type, {last}{size}"),
            format!("{RELATIONS} WHERE pg_catalog.strpos('{kinds}', c.relkind::text) > 0 AND {filter}"),
            "pg_catalog.obj_description(c.oid, 'pg_class')",
        )
    };
    let owner = "pg_catalog.pg_get_userbyid(relowner) AS owner";
    let (columns, source, comment) = match command.strip_suffix('+').unwrap_or(command) {
        "d" => relations("rpvmS", owner),
        "dt" => relations("rp", owner),
        "dv" => relations("v", owner),
        "dm" => relations("m", owner),
        "ds" => relations("S", owner),
        "di" => relations("iI", "(SELECT indrelid::regclass FROM pg_index WHERE indexrelid = c.oid) AS \"table\""),
        "dp" | "z" => relations("rpvmS", "pg_catalog.array_to_string(relacl, pg_catalog.chr(10)) AS privileges"),
        "df" => (
            "nspname AS schema, proname AS name, pg_catalog.pg_get_function_arguments(p.oid) AS arguments,
                pg_catalog.pg_get_function_result(p.oid) AS result"
                .to_owned(),
            "pg_proc p JOIN pg_namespace n ON n.oid = pronamespace WHERE ".to_owned()
                + &pattern.in_schema("proname", "pg_catalog.pg_function_is_visible(p.oid)"),
            "pg_catalog.obj_description(p.oid, 'pg_proc')",
        ),
        "dT" => (
            "nspname AS schema, typname AS name".to_owned(),
            "pg_type t JOIN pg_namespace n ON n.oid = typnamespace WHERE t.oid NOT IN (SELECT typarray FROM pg_type)
                AND typrelid NOT IN (SELECT oid FROM pg_class WHERE relkind <> 'c') AND "
                .to_owned()
                + &pattern.in_schema("typname", "pg_catalog.pg_type_is_visible(t.oid)"),
            "pg_catalog.obj_description(t.oid, 'pg_type')",
        ),
        "dn" => (
            "nspname AS name, pg_catalog.pg_get_userbyid(nspowner) AS owner".to_owned(),
            format!("pg_namespace WHERE {}", pattern.without_system("nspname")),
            "pg_catalog.obj_description(oid, 'pg_namespace')",
        ),
        "du" | "dg" => (
            "rolname AS name, rolcanlogin AS login, rolsuper AS superuser, rolcreatedb AS create_db,
                rolcreaterole AS create_role,
                ARRAY(SELECT pg_catalog.pg_get_userbyid(roleid) FROM pg_auth_members WHERE member = r.oid) AS member_of"
                .to_owned(),
            format!("pg_roles r WHERE {}", pattern.without_system("rolname")),
            "pg_catalog.shobj_description(oid, 'pg_authid')",
        ),
        "dx" => (
            "extname AS name, extversion AS version".to_owned(),
            format!("pg_extension WHERE {}", pattern.matches("extname")),
            "pg_catalog.obj_description(oid, 'pg_extension')",
        ),
        "l" | "list" => (
            "datname AS name, pg_catalog.pg_get_userbyid(datdba) AS owner".to_owned(),
            format!("pg_database WHERE {}", pattern.matches("datname")),
            "pg_catalog.shobj_description(oid, 'pg_database')",
        ),
        _ => return None,
    };
    let comment = if command.ends_with('+') { format!(", {comment} AS comment") } else { String::new() };
    Some(format!("SELECT {columns}{comment} FROM {source} ORDER BY 1, 2"))
}

async fn describe(shell: &mut Shell, oid: &str, name: &str, kind: &str, is_verbose: bool) -> Result<()> {
    let comment = if is_verbose { ", pg_catalog.col_description(attrelid, attnum) AS comment" } else { "" };
    let columns = format!(
        "SELECT attname AS \"column\", pg_catalog.format_type(atttypid, atttypmod) AS type,
            (SELECT collname FROM pg_collation l, pg_type t
                WHERE l.oid = attcollation AND t.oid = atttypid AND attcollation <> typcollation) AS \"collation\",
            CASE WHEN attnotnull THEN 'not null' END AS nullable,
            CASE WHEN attidentity = 'a' THEN 'generated always as identity'
                WHEN attidentity = 'd' THEN 'generated by default as identity'
                WHEN attgenerated = 's' THEN 'generated always as ' || pg_catalog.pg_get_expr(adbin, adrelid)
                ELSE pg_catalog.pg_get_expr(adbin, adrelid) END AS \"default\"{comment}
        FROM pg_attribute LEFT JOIN pg_attrdef ON adrelid = attrelid AND adnum = attnum
        WHERE attrelid = {oid} AND attnum > 0 AND NOT attisdropped ORDER BY attnum"
    );
    if matches!(shell.format, Format::Csv | Format::Json) {
        return print(shell, &columns).await;
    }

    writeln!(io::stdout(), "{kind} {}", printable(name))?;
    print(shell, &columns).await?;
    for (title, query) in SECTIONS {
        print_section(shell, title, &format!("{} ORDER BY 1", query.replace("$1", oid))).await?;
    }
    let definition = match kind {
        "table" if is_verbose && !name.starts_with("pg_catalog.") => format!("SHOW CREATE TABLE {name}"),
        "view" | "materialized view" if is_verbose => format!("SELECT pg_catalog.pg_get_viewdef({oid}::oid)"),
        _ => return Ok(()),
    };
    print_section(shell, "Definition", &definition).await
}

async fn print(shell: &mut Shell, query: &str) -> Result<()> {
    let mut printer = Printer::new(shell.format);
    shell.session.run(query, &mut io::empty(), |event| printer.print(event)).await
}

/// Prints the last column of a query's rows, if it has any.
async fn print_section(shell: &mut Shell, title: &str, query: &str) -> Result<()> {
    let rows = shell.session.rows(query).await?;
    let lines = Vec::from_iter(rows.iter().filter_map(|row| row.last()?.as_deref()).flat_map(str::lines));
    if !lines.is_empty() {
        writeln!(io::stdout(), "{title}:\n    {}", printable(&lines.join("\n    ")))?;
    }
    Ok(())
}
