use super::*;

#[test]
fn stored_relation_numbers_name_the_same_layouts() {
    let columns =
        |relation| SystemTable::of_row_type(PgType::row_of(relation).oid()).map(|own| (own.name, own.columns.len()));
    assert_eq!(columns(1259), Some(("pg_class", 33)));
    assert_eq!(columns(8259), Some(("pg_class", 34)));
    assert_eq!(columns(16_384), None);
}
