//! Reads the changes that a program has committed from a replication slot, in a form that does not depend on OIDs.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use anyhow::{Context, Result, bail};
use bytes::Buf;
use jepsen_harness::cluster::connect_to_database;

use super::outcome::{Answer, RowOrder};
use super::session::Session;

const READ: &str = "SELECT data FROM pg_logical_slot_get_binary_changes('jepsen_program', NULL, NULL,
    'proto_version', '1', 'publication_names', 'everything')";

/// A slot on all tables of the program's database.
pub(super) struct Changes(tokio_postgres::Client);

impl Changes {
    pub async fn start(session: &mut Session, port: u16, database: &str) -> Result<Changes> {
        session.query("CREATE PUBLICATION everything FOR ALL TABLES").await??;
        let client = connect_to_database(SocketAddr::from(([127, 0, 0, 1], port)), database).await?;
        client.batch_execute("SELECT pg_create_logical_replication_slot('jepsen_program', 'pgoutput')").await?;
        Ok(Changes(client))
    }

    /// A line for each change since the last call. If their order is specified, the lines are numbered and include commits.
    pub async fn take(&self, order: RowOrder) -> Result<Answer> {
        let mut relations = BTreeMap::new();
        let mut lines = Vec::new();
        for row in self.0.query(READ, &[]).await? {
            let message: Vec<u8> = row.get(0);
            let line = describe(&message, &mut relations).with_context(|| format!("in message {message:?}"))?;
            match (line, order) {
                (Some(line), RowOrder::Specified) => lines.push(format!("{:04} {line}", lines.len())),
                (Some(line), RowOrder::Unspecified) if line != "commit" => lines.push(line),
                _ => {}
            }
        }
        lines.sort();
        Ok(Ok(lines))
    }
}

fn describe(mut message: &[u8], relations: &mut BTreeMap<u32, String>) -> Result<Option<String>> {
    let input = &mut message;
    let kind = char::from(input.try_get_u8()?);
    let relation = |input: &mut &[u8]| relations.get(&input.try_get_u32()?).cloned().context("an unknown relation");
    Ok(Some(match kind {
        'B' | 'Y' => return Ok(None),
        'C' => "commit".to_owned(),
        'R' => {
            relations.insert(input.try_get_u32()?, describe_relation(input)?);
            return Ok(None);
        }
        'T' => {
            let (count, options) = (input.try_get_u32()?, input.try_get_u8()?);
            let mut tables = (0..count).map(|_| relation(input)).collect::<Result<Vec<_>>>()?;
            tables.sort();
            format!("T {options} {}", tables.join(" "))
        }
        'I' | 'U' | 'D' => {
            let mut line = format!("{kind} {}", relation(input)?);
            while let Ok(part) = input.try_get_u8() {
                line += &format!(" {} {}", char::from(part), describe_tuple(input)?);
            }
            line
        }
        _ => bail!("an unexpected message"),
    }))
}

/// The name, the replica identity, and each column with its key flag and any built-in type.
fn describe_relation(input: &mut &[u8]) -> Result<String> {
    const FIRST_USER_OID: u32 = 16_384;

    let (schema, name, identity) = (take_text(input)?, take_text(input)?, char::from(input.try_get_u8()?));
    let mut columns = Vec::new();
    for _ in 0..input.try_get_u16()? {
        let (flag, name) = (if input.try_get_u8()? == 0 { "" } else { "*" }, take_text(input)?);
        let (type_id, modifier) = (input.try_get_u32()?, input.try_get_i32()?);
        columns.push(format!("{flag}{name}:{}:{modifier}", type_id.min(FIRST_USER_OID)));
    }
    Ok(format!("{schema}.{name}/{identity}({})", columns.join(" ")))
}

fn describe_tuple(input: &mut &[u8]) -> Result<String> {
    let mut values = Vec::new();
    for _ in 0..input.try_get_u16()? {
        values.push(match input.try_get_u8()? {
            b't' => {
                let length = input.try_get_u32()? as usize;
                format!("{:?}", String::from_utf8_lossy(input.split_off(..length).context("a short value")?))
            }
            other => char::from(other).to_string(),
        });
    }
    Ok(format!("[{}]", values.join(" ")))
}

fn take_text(input: &mut &[u8]) -> Result<String> {
    let end = input.iter().position(|byte| *byte == 0).context("an unterminated name")?;
    let text = String::from_utf8_lossy(&input[..end]).into_owned();
    input.advance(end + 1);
    Ok(text)
}
