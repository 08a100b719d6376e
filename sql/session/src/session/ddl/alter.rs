//! ALTER TABLE and ALTER VIEW, and the storage parameters of ALTER INDEX.

mod column;
mod constraint;
mod identity;
mod order;
mod rename;
mod tuning;

use std::sync::Arc;

use sql_bind::{find_relation, name_parts, normalize};
use sql_catalog::{Descriptor, RelationRef, SequenceDescriptor, Table, TableDescriptor};
use sql_error::{SqlError, code};
use sql_execute::dml::clauses::find_column;
use sql_parser::{SequenceChange, Statement, TableChange};
use sqlparser::ast::{
    self, AlterColumnOperation, AlterTableOperation as Operation, DropBehavior, ObjectName, ObjectType,
    RenameTableNameKind,
};

pub(super) use constraint::named as constraint_named;

use self::order::{Pass, in_execution_order, pass_of};
use super::index_definition::IndexDefinition;
use super::resolve;
use super::storage_parameters::{self, Target};
use crate::session::{Outcome, Session, done};

impl Session {
    pub(super) async fn alter_table(
        &mut self,
        statement: &Statement,
        (kind, name): (ObjectType, &ObjectName),
        if_exists: bool,
        changes: &[TableChange],
    ) -> Result<Outcome, SqlError> {
        let (parts, tag) = (name_parts(name)?, format!("ALTER {kind}"));
        let (_, catalog, view) = self.ddl();
        if let (ObjectType::Table, Some(change)) = (kind, as_sequence_change(changes))
            && let Ok((Some(RelationRef::Sequence(_)), _)) = resolve(&catalog, &view, name)
        {
            return self.alter_sequence(name, if_exists, &change).await.and(done(tag));
        }
        if let (ObjectType::Table, Some(SequenceChange::Rename(new))) = (kind, as_sequence_change(changes))
            && let Ok((Some(RelationRef::Index { .. }), _)) = resolve(&catalog, &view, name)
        {
            return self.rename_index(name, if_exists, normalize(&new)).await.and(done(tag));
        }
        if matches!(kind, ObjectType::Table | ObjectType::Index)
            && let Ok((Some(RelationRef::Index { table, index }), _)) = resolve(&catalog, &view, name)
        {
            let mut table = self.table_to_change_by_id(table).await?.descriptor().clone();
            let found = std::iter::once(&mut table.primary).chain(&mut table.indexes).find(|own| own.id == index);
            let index = found.ok_or_else(|| {
                SqlError::new(code::UNDEFINED_TABLE, format!("relation \"{}\" does not exist", parts.join(".")))
            })?;
            changes.iter().try_for_each(|change| tuning::tune_index(index, change))?;
            return self.put_table(table).await.and(done(tag));
        }
        let found = match self.find_to_change(|catalog, view| find_relation(catalog, view, &parts)).await {
            Err(error) if if_exists && error.code == code::UNDEFINED_TABLE => {
                self.notice(format!("relation \"{}\" does not exist, skipping", parts.join(".")));
                return done(tag);
            }
            found => found?,
        };
        check_kind(&found, kind, changes)?;
        let table = self.table_to_change_by_id(found.id).await?;
        self.apply_changes(statement, &table, changes).await.and(done(tag))
    }

    async fn apply_changes(
        &mut self,
        statement: &Statement,
        original: &Arc<Table>,
        changes: &[TableChange],
    ) -> Result<(), SqlError> {
        let mut table = original.clone();
        let changes = in_execution_order(original, changes);
        for changes in changes.chunk_by(|one, next| [pass_of(one), pass_of(next)] == [Pass::Type; 2]) {
            table = match &changes[0] {
                TableChange::ColumnType { .. } => self.alter_types(statement, original, &table, changes).await?,
                TableChange::AddExclusion(exclusion) => {
                    self.add_index(statement, &table, IndexDefinition::of_exclusion(exclusion)?).await?
                }
                TableChange::Identity(column, change) => {
                    self.alter_identity(statement, &table, &normalize(column), change).await?
                }
                TableChange::Triggers(words, which) => self.set_firing(&table, words, which).await?,
                TableChange::RowSecurity(is_on) => {
                    self.put_changed(&table, |table| table.row_security.is_enabled = *is_on).await?
                }
                TableChange::ForceRowSecurity(is_on) => {
                    self.put_changed(&table, |table| table.row_security.is_forced = *is_on).await?
                }
                TableChange::ResetOptions(names) => {
                    self.put_changed(&table, |table| storage_parameters::reset(&mut table.options, names)).await?
                }
                TableChange::AddUsingIndex { name, is_primary, index } => {
                    let name = normalize(name.as_ref().unwrap_or(index));
                    self.add_using_index(statement, &table, &normalize(index), name, *is_primary).await?
                }
                TableChange::Deferrability(name, when) => {
                    self.set_deferrability(&table, &normalize(name), *when).await?
                }
                TableChange::Tune(column, change) => {
                    let changed = tuning::with_tuned_column(&table, column, change, &self.activity)?;
                    self.put_table(changed).await?
                }
                TableChange::Unlogged(is_unlogged) => {
                    let changed = tuning::with_persistence(&table, *is_unlogged, &self.catalog())?;
                    self.put_table(changed).await?
                }
                TableChange::Needless(reason) => {
                    self.notice(format!("there is nothing to change: {reason}"));
                    table
                }
                TableChange::SetSchema(schema) => self.set_schema(&table, schema).await?,
                TableChange::Sql(operation) => self.alter_once(statement, table, operation).await?,
            };
        }
        Ok(())
    }

    async fn alter_once(
        &mut self,
        statement: &Statement,
        table: Arc<Table>,
        operation: &Operation,
    ) -> Result<Arc<Table>, SqlError> {
        let cascades = |behavior: &Option<DropBehavior>| *behavior == Some(DropBehavior::Cascade);
        match operation {
            Operation::AddColumn { if_not_exists, column_def, .. } => {
                self.add_column(statement, table, column_def, *if_not_exists).await
            }
            Operation::DropColumn { column_names, if_exists, drop_behavior, .. } => {
                let name = normalize(&column_names[0]);
                if *if_exists && table.column(&name).is_none_or(|column| column.hidden) {
                    self.notice(format!("column \"{name}\" of relation \"{}\" does not exist, skipping", table.name));
                    return Ok(table);
                }
                let id = table.columns[find_column(&table, &name)?].id;
                self.drop_column(table, id, cascades(drop_behavior)).await
            }
            Operation::RenameColumn { old_column_name, new_column_name } => {
                self.rename_column(&table, old_column_name, new_column_name).await
            }
            Operation::AlterColumn { column_name, op } => {
                self.alter_column(statement, &table, &normalize(column_name), op).await
            }
            Operation::AddConstraint { constraint, not_valid } => {
                self.add_constraint(statement, &table, constraint, *not_valid).await
            }
            Operation::ValidateConstraint { name } => self.validate_constraint(&table, &normalize(name)).await,
            Operation::RenameConstraint { old_name, new_name } => {
                self.rename_constraint(&table, &normalize(old_name), normalize(new_name)).await
            }
            Operation::DropConstraint { if_exists, name, drop_behavior } => {
                match constraint::named(&table, &normalize(name)) {
                    Err(error) if *if_exists => {
                        self.notice(format!("{}, skipping", error.message));
                        Ok(table)
                    }
                    id => self.drop_constraint(&table, id?, cascades(drop_behavior)).await,
                }
            }
            Operation::RenameTable { table_name: RenameTableNameKind::As(name) | RenameTableNameKind::To(name) } => {
                self.rename_table(&table, name_parts(name)?.pop().unwrap_or_default()).await
            }
            Operation::OwnerTo { new_owner } => self.set_owner(&table, new_owner).await,
            Operation::SetOptionsParens { options } => {
                let target = if table.is_plain_view() { Target::View } else { Target::Table };
                let mut changed = table.descriptor().clone();
                storage_parameters::set(&mut changed.options, options, target)?;
                super::view::check_may_have_check_option(&changed)?;
                self.put_table(changed).await
            }
            Operation::ReplicaIdentity { identity: ast::ReplicaIdentity::Default } => Ok(table),
            other => Err(SqlError::unsupported(format!("ALTER TABLE {other}"))),
        }
    }

    async fn set_owner(&mut self, table: &Arc<Table>, owner: &ast::Owner) -> Result<Arc<Table>, SqlError> {
        let owner = self.new_owner(owner, table.schema_id)?;
        for sequence in self.catalog().owned_sequences(table.id, None) {
            self.put_with_owner(Descriptor::Sequence(SequenceDescriptor::clone(sequence)), owner).await?;
        }
        self.put_with_owner(Descriptor::Table(Box::new(table.descriptor().clone())), owner).await?;
        self.locked_table(table.id).await
    }

    /// Writes a table with a change that touches no row.
    async fn put_changed(
        &mut self,
        table: &Table,
        change: impl FnOnce(&mut TableDescriptor),
    ) -> Result<Arc<Table>, SqlError> {
        let mut descriptor = table.descriptor().clone();
        change(&mut descriptor);
        self.put_table(descriptor).await
    }
}

/// The change of a sequence that ALTER TABLE can make, if that is what these are.
fn as_sequence_change(changes: &[TableChange]) -> Option<SequenceChange> {
    match changes {
        [TableChange::Sql(Operation::OwnerTo { new_owner })] => Some(SequenceChange::SetOwner(new_owner.clone())),
        [TableChange::Sql(Operation::RenameTable { table_name: RenameTableNameKind::To(name) })] => {
            name.0.last()?.as_ident().cloned().map(SequenceChange::Rename)
        }
        [TableChange::SetSchema(schema)] => Some(SequenceChange::SetSchema(schema.clone())),
        _ => None,
    }
}

/// ALTER TABLE takes any relation; of a view only names, options and the owner can be changed.
fn check_kind(table: &Table, kind: ObjectType, changes: &[TableChange]) -> Result<(), SqlError> {
    let (asked, name) = (kind.to_string().to_lowercase(), &table.name);
    if kind != ObjectType::Table && asked != table.kind() {
        let article = if kind == ObjectType::Index { "an" } else { "a" };
        return Err(SqlError::new(code::WRONG_OBJECT_TYPE, format!("\"{name}\" is not {article} {asked}")));
    }
    let fits_views = |change: &TableChange| {
        use Operation::{OwnerTo, RenameColumn, RenameTable, SetOptionsParens};
        matches!(
            change,
            TableChange::Sql(RenameTable { .. } | RenameColumn { .. } | OwnerTo { .. } | SetOptionsParens { .. })
                | TableChange::ResetOptions(_)
                | TableChange::SetSchema(_)
        ) || (matches!(change, TableChange::Tune(..)) && !table.is_plain_view())
    };
    if table.view.is_none() || changes.iter().all(fits_views) {
        return Ok(());
    }
    if let [TableChange::Sql(Operation::AlterColumn { op: AlterColumnOperation::SetDefault { .. }, .. })] = changes {
        return Err(SqlError::unsupported("a default for a column of a view"));
    }
    Err(SqlError::new(code::WRONG_OBJECT_TYPE, format!("this ALTER action cannot be performed on relation \"{name}\""))
        .detail(format!("This operation is not supported for {}s.", table.kind())))
}
