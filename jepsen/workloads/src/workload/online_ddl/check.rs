//! The checker of the online DDL workload.
//!
//! Each row and each property of the schema must behave as a regular register: a read returns the value of a write that
//! did not fail, and that no acknowledged write replaced before the read began. So a failed or canceled change must
//! leave the old schema.

use serde_json::{Value, json};

use super::ROWS;
use super::changes::CHANGES;
use crate::checker::Verdict;
use crate::history::{History, Kind, Operation};
use crate::workload::clients::{FINAL_READ, require_final_read};

pub(super) fn verdict(history: &History) -> Verdict {
    let mut verdict = Verdict::on(history);
    require_final_read(history, &mut verdict);

    let operations = history.operations();
    let rows: Vec<_> =
        (0..ROWS).map(|id| Register::new(&operations, &["insert", "update", "delete"], id, id)).collect();
    let schema: Vec<_> = (0..CHANGES.len() as u64).map(|key| Register::new(&operations, &["change"], key, 0)).collect();

    for operation in &operations {
        let result = &operation.last_event().value;
        let (name, problem) = match &*operation.invoked.f {
            _ if operation.outcome() != Kind::Ok => ("unexpected error", unexpected_error(operation)),
            "read" | FINAL_READ => ("wrong row", wrong_row(&rows, operation)),
            "schema-read" => ("wrong schema", wrong_schema(&schema, operation)),
            "check-read" => ("corrupt table", result.get(0).map(|first| format!("CHECK TABLE found {first}"))),
            "leftovers-read" => ("leftover", result.get(0).map(Value::to_string)),
            _ => ("invalid change", must_fail(operation).then(|| format!("{} succeeded", result["sql"]))),
        };
        if let Some(problem) = problem {
            verdict.found(name, problem, vec![operation.last_event().index]);
        }
    }
    verdict
}

fn must_fail(operation: &Operation<'_>) -> bool {
    CHANGES.iter().any(|change| change.off.is_none() && operation.invoked.value["sql"] == change.on)
}

/// An error that neither a fault nor the data explains.
fn unexpected_error(operation: &Operation<'_>) -> Option<String> {
    let error = operation.last_event().error.as_deref()?;
    let is_unexpected = match error.split_once(':')?.0 {
        "XX000" | "42601" | "0A000" | "23502" => true,
        "23505" | "22012" => operation.invoked.f != "insert" && !must_fail(operation),
        _ => false,
    };
    is_unexpected.then(|| format!("{} failed with {error}", operation.invoked.value["sql"]))
}

fn wrong_row(registers: &[Register], read: &Operation<'_>) -> Option<String> {
    let rows = read.last_event().value.as_array()?;
    registers.iter().enumerate().find_map(|(id, register)| {
        let found: Vec<&Value> = rows.iter().filter(|row| row[0] == id).collect();
        let is_right = match found[..] {
            [] => register.allows(&Value::Null, read),
            [row] => !row[3].is_null() && register.allows(&row[3], read) && has_added_values(row),
            _ => false,
        };
        (!is_right).then(|| format!("row {id} was read as {}", json!(found)))
    })
}

/// Column `c` is `a + 1`, and column `d` is -1.
fn has_added_values(row: &Value) -> bool {
    let generated = json!(row[2].as_i64().map(|a| a + 1));
    row.as_array().into_iter().flatten().skip(4).all(|value| *value == generated || *value == -1)
}

fn wrong_schema(registers: &[Register], read: &Operation<'_>) -> Option<String> {
    let found = &read.last_event().value[0];
    let key = (0..CHANGES.len()).find(|key| !registers[*key].allows(&found[key], read))?;
    Some(format!("{} rows in {}", found[key], CHANGES[key].probe))
}

struct Register {
    initial: Value,
    /// The writes that may have happened.
    writes: Vec<Write>,
}

/// Times are positions in the history.
struct Write {
    value: Value,
    invoked: u64,
    /// `u64::MAX` if the outcome is unknown.
    acknowledged: u64,
}

impl Register {
    fn new(operations: &[Operation<'_>], writers: &[&str], key: u64, initial: u64) -> Self {
        let writes = operations
            .iter()
            .filter(|operation| writers.contains(&&*operation.invoked.f) && operation.invoked.value["key"] == key)
            .filter(|operation| operation.outcome() != Kind::Fail)
            .map(|operation| Write {
                value: operation.invoked.value["value"].clone(),
                invoked: operation.invoked.index,
                acknowledged: operation.acknowledged().unwrap_or(u64::MAX),
            });
        Register { initial: initial.into(), writes: writes.collect() }
    }

    fn allows(&self, value: &Value, read: &Operation<'_>) -> bool {
        let completed = self.writes.iter().filter(|write| write.acknowledged < read.invoked.index);
        let last_invoked = completed.map(|write| write.invoked).max();

        let may_be_current = |write: &&Write| {
            write.invoked < read.last_event().index && last_invoked.is_none_or(|last| write.acknowledged > last)
        };
        (last_invoked.is_none() && *value == self.initial)
            || self.writes.iter().filter(may_be_current).any(|write| write.value == *value)
    }
}
