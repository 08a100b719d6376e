//! Compares the catalog's indexes and its structural diff with scans of all objects.

use super::*;
use crate::TableDescriptor;

const IDS: std::ops::Range<u32> = 20_000..20_600;

#[test]
fn indexes_and_diffs_agree_with_scans() {
    let random = clock::Random::from_seed(7);
    let draw = |bound: usize| random.range(0, bound as u64) as u32;
    let mut versions = vec![Catalog::empty(1)];

    for _ in 0..150 {
        let mut catalog = versions[versions.len() - 1].clone();
        for _ in 0..=draw(20) {
            let id = IDS.start + draw(IDS.len());
            let name = format!("t{id}_{}", draw(3));
            let table = TableDescriptor { id, schema_id: draw(3), name, ..Default::default() };
            if draw(4) == 0 { catalog.remove(id) } else { catalog.insert(Descriptor::Table(Box::new(table))) }
        }

        for older in [&versions[versions.len() - 1], &versions[draw(versions.len()) as usize]] {
            let expected = BTreeSet::from_iter(IDS.filter(|id| older.table(*id) != catalog.table(*id)));
            assert_eq!(older.changed_objects(&catalog), expected);
        }

        let schema = draw(3);
        let tables = || catalog.tables().filter(|table| table.schema_id == schema);
        assert!(catalog.contents_of(schema).eq(tables().map(|table| table.id)));
        assert!(
            catalog.relations_in(schema).eq(tables().map(|table| (table.name.as_str(), RelationRef::Table(table.id))))
        );
        versions.push(catalog);
    }
}
