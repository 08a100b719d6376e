//! CREATE DATABASE … TEMPLATE, and `template1` for upgraded clusters.
//!
//! The statement's own transaction writes the template's descriptors under new OIDs, and its rows as of one snapshot.
//! The copy therefore appears whole or not at all.

mod rows;
mod upgrade;

pub use upgrade::add_template1;

use kv_types::version::Feature;
use sql_bind::normalize;
use sql_catalog::sequence_counter::CounterRecord;
use sql_catalog::template::TEMPLATE1;
use sql_catalog::{Catalog, DatabaseDescriptor, Descriptor};
use sql_error::{RetryScope, SqlError, code};
use sql_parser::RegionClauses;
use sqlparser::ast;

use crate::change::residency::place_new_indexes;
use crate::context::Ddl;
use crate::placement::region::database::create_regions;

pub(crate) const TEMPLATES: Feature = Feature::catalog_v5("a template database");

/// A database to copy, as one version of the catalog has it.
#[derive(PartialEq)]
pub(crate) struct Template {
    pub database: DatabaseDescriptor,
    /// Without temporary ones, in the order in which they are written.
    objects: Vec<Descriptor>,
}

impl Template {
    /// The template that a statement names, or the default one. `None` stands for an empty database.
    pub async fn find(ddl: &mut Ddl<'_>, name: Option<&str>) -> Result<Option<Template>, SqlError> {
        let name = name.unwrap_or(TEMPLATE1);
        if name == "template0" {
            return Ok(None);
        }

        // Under earlier releases, users may have created an ordinary database called template1.
        let catalog = ddl.catalog();
        let template = Template::read(&catalog, name).filter(|found| name != TEMPLATE1 || found.database.is_template());
        require_current(ddl, name).await?;
        match &template {
            None if name != TEMPLATE1 => {
                Err(SqlError::new(code::INVALID_CATALOG_NAME, format!("template database \"{name}\" does not exist")))
            }
            Some(Template { database, .. })
                if !database.is_template() && ddl.roles().require_ownership(database.securable()).is_err() =>
            {
                Err(SqlError::denied(format!("permission denied to copy database \"{name}\"")))
            }
            _ => Ok(template),
        }
    }

    fn read(catalog: &Catalog, name: &str) -> Option<Template> {
        let database = DatabaseDescriptor::clone(catalog.database(name)?);
        let mut objects = Vec::from_iter(catalog.objects_in(database.id).filter_map(|id| catalog.descriptor(id)));
        objects.retain(|object| !crate::change::row_type::ends_with_session(catalog, object));
        objects.retain(|object| !matches!(object, Descriptor::Subscription(_)));
        objects.sort_by_key(|object| match object {
            Descriptor::Schema(_) => 0,
            Descriptor::Table(_) => 2,
            Descriptor::Sequence(_) => 3,
            Descriptor::Type(_) | Descriptor::Routine(_) | Descriptor::Object(_) | Descriptor::Extension(_) => 1,
            _ => 4,
        });
        Some(Template { database, objects })
    }

    /// Whether a copy would equal a new, empty database.
    pub fn is_pristine(&self) -> bool {
        matches!(&self.objects[..], [Descriptor::Schema(only)] if *only == self.database.public_schema(only.id))
            && self.database.default_privileges.is_empty()
            && self.database.built_in_acls.is_empty()
            && self.database.zone.is_empty()
    }

    /// Gives a new database the template's locale. Its options may ask for another only if there are no tables, whose
    /// indexes could depend on it.
    pub fn pass_on_locale(
        &self,
        database: &mut DatabaseDescriptor,
        options: &[(ast::Ident, ast::Expr)],
    ) -> Result<(), SqlError> {
        let is_given = options
            .iter()
            .map(|(option, _)| normalize(option))
            .any(|option| option.starts_with("lc_") || option.contains("locale"));
        if !is_given {
            database.locale = self.database.locale.clone();
        }
        if !self.objects.iter().any(|object| matches!(object, Descriptor::Table(_))) {
            return Ok(());
        }

        // Rows and keys are copied unchanged.
        database.locale.folding = self.database.locale.folding;
        if database.locale != self.database.locale {
            return Err(SqlError::new(
                code::INVALID_PARAMETER_VALUE,
                "new locale is incompatible with the locale of the template database",
            )
            .hint("Use the same locale as in the template database, or use template0 as template."));
        }
        Ok(())
    }

    /// Writes a new database with the template's contents, default privileges and placement.
    pub async fn copy(
        self,
        ddl: &mut Ddl<'_>,
        mut database: DatabaseDescriptor,
        regions: &RegionClauses,
    ) -> Result<(), SqlError> {
        ddl.node.cluster.require(TEMPLATES)?;
        let catalog = ddl.catalog();
        let tables = Vec::from_iter(self.objects.iter().filter_map(|object| catalog.table(object.id())));
        if *regions != RegionClauses::default() && (self.database.regions.is_some() || !tables.is_empty()) {
            return Err(SqlError::unsupported(
                "CREATE DATABASE with regions, from a template that has tables or regions",
            )
            .hint("Set the regions with ALTER DATABASE afterwards, or use template0 as template."));
        }
        if let Some(table) = tables.iter().find(|table| table.pending.is_some()) {
            return Err(SqlError::new(
                code::OBJECT_IN_USE,
                format!("table \"{}\" of the template has a schema change in progress", table.name),
            ));
        }

        // Sessions that have ended since the statement began may have changed the template.
        ddl.host.use_tables(&Vec::from_iter(tables.iter().map(|table| table.id)), &[]).await?;
        ddl.host.transaction().refresh_to_now().await?;
        require_current(ddl, &self.database.name).await?;

        let ids = ddl.host.translate_ids(&self.database, &self.objects, database.id).await?;
        if let Descriptor::Database(inherited) = ids.copy_of(Descriptor::Database(self.database)) {
            database.default_privileges = inherited.default_privileges;
            database.built_in_acls = inherited.built_in_acls;
            database.regions = inherited.regions;
            database.zone = inherited.zone;
        }
        let copies = Vec::from_iter(self.objects.iter().map(|object| ids.copy_of(object.clone())));
        let pairs = Vec::from_iter(self.objects.iter().zip(&copies).map(|(old, new)| (old.id(), new.id())));
        write_descriptors(ddl, database.clone(), copies).await?;

        for (old_id, new_id) in pairs {
            let catalog = ddl.catalog();
            if let Some((old, new)) = catalog.sequence(old_id).zip(catalog.sequence(new_id)) {
                let state = ddl.node.sequences.state(&catalog, old).await?;
                CounterRecord::at(new, state)?.write(&ddl.host.transaction(), new.counter().id).await?;
            }
            if let Some((old, new)) =
                catalog.table(old_id).zip(catalog.table(new_id)).filter(|(old, _)| old.kind().has_storage())
            {
                ddl.mark_created(new_id);
                ddl.begin_indexes(new).await?;
                place_new_indexes(ddl, new_id, None).await?;
                Box::pin(rows::copy_table(ddl, &*ids, old, new)).await?;
            }
        }
        create_regions(ddl, &database, regions).await
    }
}

/// The objects were checked when they were created, and keep their owners and privileges.
async fn write_descriptors(
    ddl: &mut Ddl<'_>,
    database: DatabaseDescriptor,
    objects: Vec<Descriptor>,
) -> Result<(), SqlError> {
    ddl.put_descriptor(Descriptor::Database(database)).await?;

    let transaction = ddl.host.transaction();
    let writer = &mut ddl.state()?.writer;
    writer.gather_locks();
    for mut object in objects {
        if let Descriptor::Table(table) = &mut object {
            table.discard_pending_change();
            table.lock = None;
        }
        writer.put(&transaction, object).await?;
        tokio::task::yield_now().await;
    }
    writer.lock_gathered(&transaction, false).await
}

/// Has the statement retried if the database of this name differs in the newest catalog.
async fn require_current(ddl: &mut Ddl<'_>, name: &str) -> Result<(), SqlError> {
    ddl.node.manager.refresh().await?;
    let newest = ddl.node.manager.current();
    let pinned = ddl.host.locker().0.pin.committed().clone();
    if pinned.version == newest.version || Template::read(&pinned, name) == Template::read(&newest, name) {
        return Ok(());
    }
    let message = format!("template database \"{name}\" was changed concurrently");
    Err(SqlError::new(code::SERIALIZATION_FAILURE, message).retrying(RetryScope::Statement))
}
