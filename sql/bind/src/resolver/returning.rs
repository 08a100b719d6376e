//! RETURNING, with the old and the new version of the written row.

use sql_catalog::Table;
use sql_catalog::definition::{Call, CallSyntax, Callee, NodeKind, Range, RangeId, RangeKind, Write};
use sql_parser::dml;
use sql_types::PgType;

use super::scope::{Item, Returned};
use super::{Resolver, Value, opaque};
use crate::errors::Result;
use crate::expressions::columns::Output;
use crate::names::{MERGE_ACTION, normalize};

impl<'a> Resolver<'a> {
    pub(super) fn returning(
        &mut self,
        syntax: &'a dml::Write,
        table: &'a Table,
        write: &mut Write,
    ) -> Result<Vec<Output>> {
        let Some(clause) = &syntax.returning else { return Ok(Vec::new()) };
        let mut versions = [None; 2];
        for (version, alias) in versions.iter_mut().zip([&clause.old, &clause.new]) {
            if let Some(alias) = alias {
                let item = self.row_version(table, &normalize(alias));
                *version = item.range;
                self.add_item(item)?;
            }
        }

        let is_merge = matches!(syntax.command, dml::Command::Merge(_));
        self.scope().returned = Some(Returned { table, versions, is_merge });
        let targets = self.targets(&clause.items)?;
        [write.old, write.new] = self.scope().returned.take().map_or(versions, |returned| returned.versions);
        write.returning = Some(targets.iter().map(|(name, value)| (name.clone(), value.node)).collect());

        let outputs = targets.into_iter().map(|(name, value)| Output { name, expr: value.expr }).collect();
        if self.infers_types { self.exprs.resolve_outputs(outputs) } else { Ok(outputs) }
    }

    /// Makes `old` or `new` visible within RETURNING, once the name has turned out to mean nothing else. A trigger's
    /// variables of these names thus keep their meaning. Returns whether an item was added.
    pub(super) fn reveal_row_version(&mut self, name: &str) -> bool {
        let version = ["old", "new"].iter().position(|own| *own == name);
        let innermost = self.scopes.iter().enumerate().rev().find_map(|(depth, scope)| Some((depth, scope.returned?)));
        let Some((version, (depth, mut returned))) = version.zip(innermost) else { return false };

        let is_taken = self.scopes[depth].items.iter().any(|item| item.name.as_deref() == Some(name));
        if is_taken || returned.versions[version].is_some() {
            return false;
        }
        let item = self.row_version(returned.table, name);
        returned.versions[version] = item.range;
        self.scopes[depth].items.push(item);
        self.scopes[depth].returned = Some(returned);
        true
    }

    fn row_version(&mut self, table: &'a Table, name: &str) -> Item<'a> {
        let kind = RangeKind::Relation { id: table.id, is_only: false, sample: None };
        let range: RangeId = self.add_range(Range { alias: Some(name.to_owned()), ..kind.into() });
        let item = self.table_item(table, range);
        Item { name: Some(name.to_owned().into()), schema: None, is_merged: true, is_row_version: true, ..item }
    }

    /// `merge_action()`, if this is the RETURNING list of a MERGE. Elsewhere the name is free for users' functions.
    pub(super) fn merge_action(&mut self) -> Option<Value> {
        let is_in_merge = self.scopes.iter().any(|scope| scope.returned.is_some_and(|returned| returned.is_merge));
        is_in_merge.then(|| {
            let call = Call::new(Callee::BuiltIn(MERGE_ACTION.to_owned()), CallSyntax::Plain);
            self.add_built(NodeKind::Call(call.into()), Vec::new(), opaque(0, Vec::new(), PgType::Text))
        })
    }
}
