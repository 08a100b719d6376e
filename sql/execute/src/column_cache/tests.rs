use datafusion::arrow::array::Int64Array;

use super::*;

fn page(start: u8, column: u32, index: u64) -> CachedPage {
    let [start, end] = [start, start + 1].map(|key| Bytes::from(vec![key]));
    let columns = [(ColumnKey(column, 0, Vec::new()), Arc::new(Int64Array::from(vec![7])) as _)].into();
    let validator = Validator { index, ..Validator::default() };
    CachedPage { keys: [start.clone(), start.clone()], span: Span { start, end }, validator, rows: 1, columns }
}

/// Scans pages, and offers those that are missing. Answers how many were not.
fn hits(cache: &ColumnCache, starts: std::ops::Range<u8>) -> usize {
    let is_kept = |page: &CachedPage| {
        let is_kept = matches!(cache.find(&page.span), Found::Page(_));
        if !is_kept {
            cache.offer(page.clone());
        }
        is_kept
    };
    starts.map(|start| page(start, 1, 1)).filter(is_kept).count()
}

#[test]
fn a_table_that_is_too_large_keeps_its_part_until_another_is_wanted_instead() {
    let cache = ColumnCache::new(10 * page(0, 1, 1).bytes());
    assert_eq!([hits(&cache, 0..30), hits(&cache, 0..30), hits(&cache, 0..30)], [0, 10, 10]);
    let other: Vec<_> = (0..10).map(|_| hits(&cache, 100..110)).collect();
    assert_eq!((other[1], other[9]), (0, 10));
    assert_eq!(cache.pages.lock().bytes, cache.capacity_bytes);
}

#[test]
fn columns_are_joined_only_under_one_validator() {
    let cache = ColumnCache::new(1 << 20);
    let columns_after = |page: CachedPage| {
        cache.offer(page.clone());
        let Found::Page(kept) = cache.find(&page.span) else { panic!("it is kept") };
        kept.columns.keys().map(|key| key.0).collect::<Vec<_>>()
    };
    assert_eq!([page(0, 1, 5), page(0, 2, 5), page(0, 3, 6)].map(columns_after), [vec![1], vec![1, 2], vec![3]]);
}
