//! Lists the expressions and queries that a descriptor stores.

use sql_types::PgType;

use super::{Descriptor, TableDescriptor, TypeDefinition, TypeDescriptor, ViewDefinition};
use crate::definition::StoredDefinition;

impl Descriptor {
    /// All of its expressions and queries.
    pub fn stored_definitions(&self) -> Vec<&StoredDefinition> {
        match self {
            Descriptor::Table(table) => table.stored_definitions().collect(),
            Descriptor::Type(ty) => ty.stored_definitions().collect(),
            Descriptor::Routine(routine) => routine
                .parameters
                .iter()
                .flat_map(|parameter| &parameter.default)
                .chain(routine.resolved_statements())
                .collect(),
            _ => Vec::new(),
        }
    }

    /// The types that a routine or a cast takes and returns.
    pub fn signature_types(&self) -> Vec<PgType> {
        match self {
            Descriptor::Routine(routine) => routine.types().map(|ty| ty.pg_type()).collect(),
            Descriptor::Cast(cast) => vec![cast.source, cast.target],
            _ => Vec::new(),
        }
    }

    /// The relations whose row types, or arrays of them, are among those.
    pub fn row_relations(&self) -> impl Iterator<Item = u32> + use<> {
        self.signature_types().into_iter().filter_map(|ty| PgType::relation_of_oid(ty.oid()))
    }

    /// Whether it uses a base type that passes a test.
    pub fn has_type(&self, test: fn(PgType) -> bool) -> bool {
        let own = match self {
            Descriptor::Table(table) => table.columns.iter().map(|column| column.ty).collect(),
            Descriptor::Type(ty) => ty
                .attributes()
                .iter()
                .map(|field| field.ty.base)
                .chain(ty.domain().map(|domain| domain.over.base))
                .collect(),
            other => other.signature_types(),
        };
        let trees = self.stored_definitions().into_iter().filter_map(|definition| definition.resolved());
        trees.flat_map(|tree| tree.declared_types()).chain(own).any(test)
    }

    /// All but [`TableDescriptor::queries_mut`], including those in a table's copies of its domains.
    pub fn expressions_mut(&mut self) -> Vec<&mut StoredDefinition> {
        match self {
            Descriptor::Table(table) => {
                let columns =
                    table.columns.iter_mut().flat_map(|column| column.default.iter_mut().chain(&mut column.generated));
                let checks = table.checks.iter_mut().map(|check| &mut check.expression);
                let statistics = table.statistics.iter_mut().flat_map(|object| &mut object.expressions);
                let filters = table.publications.iter_mut().flat_map(|member| &mut member.filter);
                columns
                    .chain(checks)
                    .chain(statistics)
                    .chain(filters)
                    .chain(table.types.iter_mut().flat_map(domain_expressions))
                    .collect()
            }
            Descriptor::Type(ty) => domain_expressions(ty),
            Descriptor::Routine(routine) => {
                routine.parameters.iter_mut().flat_map(|parameter| &mut parameter.default).collect()
            }
            _ => Vec::new(),
        }
    }
}

impl TableDescriptor {
    /// Its defaults, generation, index and statistics expressions, checks, row filters, query, and trigger and policy conditions.
    pub fn stored_definitions(&self) -> impl Iterator<Item = &StoredDefinition> {
        let of_columns = self.columns.iter().flat_map(|column| column.default.iter().chain(&column.generated));
        let queries = self.definitions().map(|(_, query)| &query.query);
        let statistics = self.statistics.iter().flat_map(|object| &object.expressions);
        let checks = self.checks.iter().map(|check| &check.expression);
        let filters = self.publications.iter().flat_map(|member| &member.filter);
        of_columns.chain(checks).chain(statistics).chain(filters).chain(queries)
    }

    /// Its query, and its trigger and policy conditions.
    pub fn queries_mut(&mut self) -> impl Iterator<Item = &mut ViewDefinition> {
        let triggers = self.triggers.iter_mut().map(|trigger| &mut trigger.condition);
        let policies = self.row_security.policies.iter_mut().flat_map(|policy| [&mut policy.using, &mut policy.check]);
        self.view.iter_mut().chain(triggers.chain(policies).flatten())
    }
}

impl TypeDescriptor {
    /// The default and the checks of a domain.
    pub fn stored_definitions(&self) -> impl Iterator<Item = &StoredDefinition> {
        let domain = self.domain().into_iter();
        domain.flat_map(|domain| domain.default.iter().chain(domain.checks.iter().map(|check| &check.expression)))
    }
}

fn domain_expressions(ty: &mut TypeDescriptor) -> Vec<&mut StoredDefinition> {
    let TypeDefinition::Domain(domain) = &mut ty.definition else { return Vec::new() };
    domain.default.iter_mut().chain(domain.checks.iter_mut().map(|check| &mut check.expression)).collect()
}
