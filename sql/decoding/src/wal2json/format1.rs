//! Format 1 of wal2json: one object for a transaction, with an array of its changes.

use sql_changes::LogicalMessage;
use sql_error::SqlError;
use sql_slots::Commit;

use super::options::Options;
use super::table::{Change, Field, quoted};

/// The indentation of a change.
const CHANGE_DEPTH: usize = 2;

/// Keys, and their values in JSON.
type Members = Vec<(String, String)>;

/// The text up to the first change, given the commit and its time.
pub(super) fn begin(options: &Options, transaction: Option<(&Commit, &str)>) -> String {
    let mut members = Members::new();
    if let Some((commit, time)) = transaction {
        members.extend(options.includes_xids.then(|| member("xid", commit.xid.to_string())));
        members.extend(options.includes_lsn.then(|| member("nextlsn", format!("\"{}\"", commit.end_lsn))));
        members.extend(options.includes_timestamp.then(|| member("timestamp", time.to_owned())));
    }
    members.push(member("change", "[".to_owned()));
    open_object(options, 0, &members)
}

/// The text after the last change.
pub(super) fn end(options: &Options) -> String {
    format!("{}]{}}}", indent(options, 1), newline(options))
}

/// An object as an element of the array of changes.
pub(super) fn element(options: &Options, object: &str, is_first: bool) -> String {
    format!("{}{}{object}", indent(options, CHANGE_DEPTH), if is_first { "" } else { "," })
}

pub(super) fn change(options: &Options, change: &Change<'_>) -> Result<String, SqlError> {
    let relation = &change.table.relation;
    let mut members = vec![member("kind", quoted(change.action.word()))];
    members.extend(options.includes_schemas.then(|| member("schema", quoted(&relation.schema))));
    members.push(member("table", quoted(&relation.name)));

    if let Some(columns) = change.columns() {
        members.extend(arrays(options, "column", change, &columns)?);
    }
    if options.includes_primary_key && relation.replica_identity == u32::from('d') && change.table.has_identity() {
        let key = change.primary_key();
        let types = key.iter().filter(|_| options.includes_types).map(|field| field.type_name.to_owned());
        let names = key.iter().map(|field| field.name.to_owned());
        let key = [member("pknames", array(options, names)), member("pktypes", array(options, types))];
        members.push(member("pk", object(options, CHANGE_DEPTH + 1, &key)));
    }
    if let Some(mut identity) = change.identity() {
        identity.retain(|field| field.value.is_some());
        members.push(member("oldkeys", object(options, CHANGE_DEPTH + 1, &arrays(options, "key", change, &identity)?)));
    }
    Ok(object(options, CHANGE_DEPTH, &members))
}

pub(super) fn message(options: &Options, message: &LogicalMessage) -> String {
    let members = [
        member("kind", quoted("message")),
        member("transactional", message.is_transactional.to_string()),
        member("prefix", quoted(&message.prefix)),
        member("content", quoted(&String::from_utf8_lossy(&message.content))),
    ];
    object(options, CHANGE_DEPTH, &members)
}

/// A message outside a transaction.
pub(super) fn lone_message(options: &Options, lone: &LogicalMessage) -> String {
    [begin(options, None), element(options, &message(options, lone), true), end(options)].join(newline(options))
}

pub(super) fn newline(options: &Options) -> &'static str {
    if options.is_pretty { "\n" } else { "" }
}

/// The names, types and values of fields, under keys that begin with `prefix`.
fn arrays(options: &Options, prefix: &str, change: &Change<'_>, fields: &[Field<'_>]) -> Result<Members, SqlError> {
    let list = |suffix: &str, part: fn(&Field<'_>) -> String| {
        (format!("{prefix}{suffix}"), array(options, fields.iter().map(part)))
    };
    let values = fields.iter().map(|field| change.value(field, options)).collect::<Result<Vec<_>, _>>()?;

    let mut members = vec![list("names", |field| field.name.to_owned())];
    members.extend(options.includes_types.then(|| list("types", |field| field.type_name.to_owned())));
    members.extend(options.includes_type_oids.then(|| list("typeoids", |field| field.column.type_id.to_string())));
    members.push((format!("{prefix}values"), array(options, values.into_iter())));
    Ok(members)
}

fn member(key: &str, value: String) -> (String, String) {
    (key.to_owned(), value)
}

fn array(options: &Options, values: impl Iterator<Item = String>) -> String {
    format!("[{}]", Vec::from_iter(values).join(if options.is_pretty { ", " } else { "," }))
}

fn object(options: &Options, depth: usize, members: &[(String, String)]) -> String {
    format!("{}{}{}}}", open_object(options, depth, members), newline(options), indent(options, depth))
}

/// An object up to the end of its last value.
fn open_object(options: &Options, depth: usize, members: &[(String, String)]) -> String {
    let (newline, indent, space) =
        (newline(options), indent(options, depth + 1), if options.is_pretty { " " } else { "" });
    let lines = members.iter().map(|(key, value)| format!("{newline}{indent}\"{key}\":{space}{value}"));
    format!("{{{}", Vec::from_iter(lines).join(","))
}

fn indent(options: &Options, depth: usize) -> String {
    "\t".repeat(if options.is_pretty { depth } else { 0 })
}
