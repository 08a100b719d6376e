//! Lists the expressions and queries that a descriptor stores.

use super::{TableDescriptor, TypeDescriptor};
use crate::definition::StoredDefinition;

impl TableDescriptor {
    /// Its defaults, generation and index expressions, checks, query, and trigger and policy conditions.
    pub fn stored_definitions(&self) -> impl Iterator<Item = &StoredDefinition> {
        let of_columns = self.columns.iter().flat_map(|column| column.default.iter().chain(&column.generated));
        of_columns.chain(self.checks.iter().map(|check| &check.expression))
    }
}

impl TypeDescriptor {
    /// The default and the checks of a domain.
    pub fn stored_definitions(&self) -> impl Iterator<Item = &StoredDefinition> {
        let domain = self.domain().into_iter();
        domain.flat_map(|domain| domain.default.iter().chain(domain.checks.iter().map(|check| &check.expression)))
    }
}
