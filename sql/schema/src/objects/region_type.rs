//! A database's region enum, which only changes of its regions may alter.

use sql_catalog::dependency::Part;
use sql_catalog::{
    Acl, Catalog, DatabaseDescriptor, DatabaseRegions, Descriptor, DropPlan, EnumLabel, REGION_TYPE, SUPERUSER_OID,
    TypeDefinition, TypeDescriptor,
};
use sql_context::names::quote_identifier;
use sql_error::{SqlError, code};

use crate::context::Ddl;

/// The schema that gets a database's region enum: `public`, or else the oldest.
pub(crate) fn home_schema(catalog: &Catalog, database_id: u32) -> Option<u32> {
    let own = catalog.schemas().filter(|schema| schema.database_id == database_id && !catalog.is_temporary(schema.id));
    own.min_by_key(|schema| (schema.name != "public", schema.id)).map(|schema| schema.id)
}

/// Creates the enum if it is missing, and if the database has a schema for it.
pub(crate) async fn ensure(ddl: &mut Ddl<'_>, database_id: u32, regions: &mut DatabaseRegions) -> Result<(), SqlError> {
    let catalog = ddl.catalog();
    let is_missing = catalog.type_by_id(regions.type_id).is_none();
    let Some(schema_id) = home_schema(&catalog, database_id).filter(|_| is_missing) else { return Ok(()) };
    if catalog.type_in(schema_id, REGION_TYPE).is_some() {
        return Err(SqlError::new(code::DUPLICATE_OBJECT, format!("type \"{REGION_TYPE}\" already exists"))
            .hint("A multi-region database needs this name for its regions. Rename the type."));
    }

    let count = regions.names.len();
    regions.type_id = ddl.node.manager.allocate_ids(TypeDescriptor::OIDS + count as u32).await?;
    let labels = regions.names.iter().enumerate().map(|(place, name)| EnumLabel {
        id: regions.type_id + TypeDescriptor::OIDS + place as u32,
        label: name.clone(),
        key: EnumLabel::initial_key(place, count),
        sort_order: None,
    });

    let ty = TypeDescriptor {
        id: regions.type_id,
        schema_id,
        name: REGION_TYPE.to_owned(),
        // DROP OWNED must not take it along with the role that happened to add the first region.
        owner: SUPERUSER_OID,
        acl: Acl::default(),
        definition: TypeDefinition::Enum(labels.collect()),
        dropped_attributes: Vec::new(),
        part_comments: Vec::new(),
        array_dimensions: Vec::new(),
        named_types: Vec::new(),
        named_at_version: ddl.naming_version(),
        comment: None,
    };
    ddl.put_descriptor(Descriptor::Type(ty)).await
}

/// Brings back an enum that was dropped with its schema. Migration tools reset a database that way.
pub(crate) async fn restore(ddl: &mut Ddl<'_>, mut database: DatabaseDescriptor) -> Result<(), SqlError> {
    let Some(regions) = &mut database.regions else { return Ok(()) };
    if ddl.catalog().type_by_id(regions.type_id).is_some() {
        return Ok(());
    }

    ensure(ddl, database.id, regions).await?;
    ddl.put_descriptor(Descriptor::Database(database)).await
}

/// Refuses a DROP that would remove the enum without its schema, or a region column without its table.
pub(crate) fn check_drop(catalog: &Catalog, plan: &DropPlan) -> Result<(), SqlError> {
    let mut types =
        plan.parts.keys().filter(|id| catalog.is_region_type(**id)).filter_map(|id| catalog.type_by_id(*id));
    if types.any(|ty| !plan.parts.contains_key(&ty.schema_id)) {
        return Err(protected("drop", code::DEPENDENT_OBJECTS_STILL_EXIST));
    }

    for (id, parts) in plan.parts.iter().filter(|(_, parts)| !parts.contains(&Part::Whole)) {
        if let Some(table) = catalog.table(*id)
            && let Some(column) = table.region_column().filter(|column| parts.contains(&Part::Column(column.id)))
        {
            let message =
                format!("cannot drop column \"{}\": it is the region column of table \"{}\"", column.name, table.name);
            let hint = "Drop the table, or change its locality with ALTER TABLE ... SET LOCALITY first.";
            return Err(SqlError::new(code::DEPENDENT_OBJECTS_STILL_EXIST, message).hint(hint));
        }
    }
    Ok(())
}

/// The error for DDL on the enum itself.
pub(crate) fn protected(verb: &str, code: &'static str) -> SqlError {
    SqlError::new(code, format!("cannot {verb} type {REGION_TYPE}: it lists the regions of the database"))
        .hint("Use ALTER DATABASE ... ADD REGION or DROP REGION.")
}

/// The error for a statement that needs a multi-region database.
pub(crate) fn no_regions(database: &str) -> SqlError {
    SqlError::new(code::OBJECT_NOT_IN_PREREQUISITE_STATE, format!("database \"{database}\" has no regions"))
        .hint(format!("Run ALTER DATABASE {} SET PRIMARY REGION first.", quote_identifier(database)))
}

/// Refuses a region that the database does not have.
pub(crate) fn require_region(database: &str, regions: &DatabaseRegions, region: &str) -> Result<(), SqlError> {
    if regions.contains(region) {
        return Ok(());
    }
    let message = format!("region \"{region}\" has not been added to database \"{database}\"");
    Err(SqlError::new(code::UNDEFINED_OBJECT, message)
        .detail(format!("Its regions are: {}.", regions.names.join(", "))))
}
