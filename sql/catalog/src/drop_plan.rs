//! Finds everything that a DROP removes, by a depth-first search of the [dependency graph](crate::dependency).

use std::collections::{BTreeMap, BTreeSet};

use crate::dependency::{DependencyKind, Edge, ObjectAddress, Part};
use crate::snapshot::Catalog;

/// The objects that a DROP removes.
#[derive(Debug)]
pub struct DropPlan {
    /// The parts to remove, by descriptor ID. [`Part::Whole`] removes the descriptor.
    pub parts: BTreeMap<u32, BTreeSet<Part>>,
    /// The objects that only CASCADE removes, each with the object that it depends on, in PostgreSQL's order.
    pub cascades: Vec<(ObjectAddress, ObjectAddress)>,
}

impl DropPlan {
    /// Plans dropping `targets`. One that is an internal part takes its owner along, so callers refuse those first.
    pub fn new(catalog: &Catalog, targets: &[ObjectAddress]) -> DropPlan {
        let mut search = Search { catalog, edges: BTreeMap::new(), causes: BTreeMap::new(), finished: Vec::new() };
        for target in targets {
            search.run(*target, None);
        }

        // A view cannot lose a column. Its query normally has the same dependency, and has taken the view already.
        let mut next = 0;
        while let Some(&object) = search.finished.get(next) {
            let is_view = catalog.table(object.descriptor).is_some_and(|table| table.kind().has_query());
            if is_view && matches!(object.part, Part::Column(_)) && !search.is_in_dropped_relation(object) {
                search.run(ObjectAddress::whole(object.descriptor), search.causes[&object]);
            }
            next += 1;
        }

        let mut plan = DropPlan { parts: BTreeMap::new(), cascades: Vec::new() };
        for object in search.finished.iter().rev().filter(|object| !search.is_in_dropped_relation(**object)) {
            plan.parts.entry(object.descriptor).or_default().insert(object.part);
            plan.cascades.extend(search.causes[object].map(|cause| (*object, cause)));
        }
        plan
    }
}

/// The object through which a normal dependency was found. `None` if the dependent goes even without CASCADE.
type Cause = Option<ObjectAddress>;

struct Search<'a> {
    catalog: &'a Catalog,
    /// The edges into each visited descriptor, oldest dependent first.
    edges: BTreeMap<u32, Vec<Edge>>,
    /// The visited objects.
    causes: BTreeMap<ObjectAddress, Cause>,
    /// The objects whose dependents have all been visited.
    finished: Vec<ObjectAddress>,
}

enum Step {
    Enter(ObjectAddress, Cause),
    Leave(ObjectAddress),
}

impl Search<'_> {
    /// Uses its own stack, because chains of dependencies can have any length.
    fn run(&mut self, start: ObjectAddress, cause: Cause) {
        let mut steps = vec![Step::Enter(start, cause)];
        while let Some(step) = steps.pop() {
            match step {
                Step::Enter(object, cause) => self.enter(object, cause, &mut steps),
                Step::Leave(object) => self.finished.push(object),
            }
        }
    }

    fn enter(&mut self, object: ObjectAddress, cause: Cause, steps: &mut Vec<Step>) {
        if self.is_visited(object) {
            // One automatic path is enough to drop an object without CASCADE.
            self.causes.entry(object).and_modify(|first| *first = cause.and(*first));
            return;
        }
        if let Some(owner) = self.catalog.internal_owner(object).filter(|owner| !self.is_visited(*owner)) {
            steps.push(Step::Enter(owner, cause));
            return;
        }

        self.causes.insert(object, cause);
        steps.push(Step::Leave(object));
        let members = self.catalog.script_members(object.descriptor).iter();
        steps.extend(members.map(|id| Step::Enter(ObjectAddress::whole(*id), None)));

        let edges = self.edges.entry(object.descriptor).or_insert_with(|| {
            let mut edges = self.catalog.edges_to(object.descriptor);
            edges.sort_by_key(|edge| report_order(self.catalog, edge));
            edges
        });
        for edge in edges.iter().filter(|edge| object.contains(edge.referenced)) {
            steps.push(Step::Enter(edge.dependent, (edge.kind == DependencyKind::Normal).then_some(object)));
        }
    }

    fn is_visited(&self, object: ObjectAddress) -> bool {
        self.causes.contains_key(&object) || self.is_in_dropped_relation(object)
    }

    /// Whether the object is a column of a relation that is dropped whole.
    fn is_in_dropped_relation(&self, object: ObjectAddress) -> bool {
        matches!(object.part, Part::Column(_)) && self.causes.contains_key(&ObjectAddress::whole(object.descriptor))
    }
}

/// PostgreSQL reports dependents by OID, and a relation's columns from last to first. It creates a composite type's
/// attributes before the type, and a serial column's sequence before the table.
fn report_order(catalog: &Catalog, Edge { dependent, referenced, .. }: &Edge) -> (bool, u32, Part) {
    let is_on_attribute = matches!(referenced.part, Part::Column(_)) && catalog.table(referenced.descriptor).is_none();
    let owner = catalog.sequence(dependent.descriptor).and_then(|sequence| sequence.owned_by);

    let oid = owner.map_or(dependent.oid(), |(table, _)| dependent.oid().min(table - 1));
    let part = if let Part::Column(id) = dependent.part { Part::Column(u32::MAX - id) } else { dependent.part };
    (!is_on_attribute, oid, part)
}
