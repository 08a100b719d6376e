//! Until all nodes can show the declared field names of an aliased whole row, stored queries show the aliases.

use kv_types::version::Feature;
use sql_catalog::Descriptor;
use sql_catalog::definition::{StoredDefinition, Tree};

pub(crate) const STORED: Feature = Feature::v6("the declared field names of an aliased row");

/// Makes an object's queries show the aliases. Returns whether any did not.
pub(crate) fn clear(descriptor: &mut Descriptor) -> bool {
    let queries: Vec<&mut StoredDefinition> = match descriptor {
        Descriptor::Table(table) => table.queries_mut().map(|view| &mut view.query).collect(),
        Descriptor::Routine(routine) => {
            routine.standard_body.iter_mut().flat_map(|body| &mut body.statements).collect()
        }
        _ => Vec::new(),
    };

    let mut has_changed = false;
    for query in queries {
        let Some(tree) = query.resolved().filter(|tree| tree.ranges.iter().any(|range| range.keeps_field_names)) else {
            continue;
        };
        let mut tree = Tree::clone(tree);
        tree.ranges.iter_mut().for_each(|range| range.keeps_field_names = false);
        *query = StoredDefinition::Resolved(tree.into());
        has_changed = true;
    }
    has_changed
}
