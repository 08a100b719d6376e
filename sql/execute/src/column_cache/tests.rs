use futures::executor::block_on;
use sql_types::{Datum, Numeric, PgType};

use super::*;
use crate::columns::ColumnBuilder;
use crate::temp_file::tests::MARKER;

fn room(blocks: usize) -> ColumnFileRoom {
    let capacity_bytes = (blocks * file::BLOCK_BYTES) as u64;
    ColumnFileRoom { directory: std::env::temp_dir(), capacity_bytes, free_bytes_min: 0 }
}

fn file(blocks: usize, is_encrypted: bool) -> Arc<ColumnFile> {
    ColumnFile::create(&room(blocks), is_encrypted).unwrap()
}

/// Compresses values, which must all come back as they were, in both ways, after they have been in a file.
fn compressed(ty: PgType, values: &[Datum]) -> Arc<Column> {
    let data_type = sql_plan::arrow_type::data_type(&ty.into());
    let mut builder = ColumnBuilder::new(&data_type);
    values.iter().for_each(|value| builder.push(value));
    let (mut kept, mut slot) = (Kept::Memory(Arc::new(Column::compress(&builder.finish().unwrap()))), Datum::Null);
    let in_memory = kept.load().unwrap();
    kept.store(&file(100, false)).unwrap();
    let column = kept.load().unwrap();
    let reversed = column.take(&Vec::from_iter((0..values.len() as u32).rev()), &data_type).unwrap();
    for (at, value) in values.iter().enumerate() {
        column.load(ty, at, &mut slot).unwrap();
        assert_eq!(&slot, value);
        assert_eq!(&crate::columns::datum_at(ty, &reversed, values.len() - 1 - at).unwrap(), value);
    }
    in_memory
}

#[test]
fn integers_of_every_width_come_back() {
    let random = clock::Random::from_seed(1);
    for bits in 0..=64 {
        let above_least =
            |distance: u64| Datum::Int8(i64::MIN.wrapping_add_unsigned(distance.unbounded_shr(64 - bits)));
        let mut values = vec![above_least(u64::MAX), above_least(0), Datum::Null];
        values.extend((0..70).map(|_| above_least(random.next_u64())));
        (0..values.len()).for_each(|rows| drop(compressed(PgType::Int8, &values[..rows])));
    }
}

#[test]
fn columns_take_the_room_that_their_values_need() {
    let bits_a_row = |ty, value: fn(i64) -> Datum| {
        let values = Vec::from_iter((0..8_000).map(|n| if n % 7 == 0 { Datum::Null } else { value(n) }));
        8 * compressed(ty, &values).bytes() / values.len()
    };
    assert_eq!(bits_a_row(PgType::Int8, |n| Datum::Int8((1 << 40) + n)), 13 + 1);
    assert_eq!(bits_a_row(PgType::Text, |n| ["", "rail", "ship"][n as usize % 3].into()), 2);
    assert_eq!(bits_a_row(PgType::Numeric, |n| Datum::Numeric(Numeric::new(n - 100, 2))), 13 + 1);
    // 1.0 and 1.00 are equal, and are not written alike.
    assert_eq!(
        bits_a_row(PgType::Numeric, |n| Datum::Numeric(
            [Numeric::new(10, 1), Numeric::new(100, 2), Numeric::NaN][n as usize % 3].clone()
        )),
        2
    );
    assert!(bits_a_row(PgType::Numeric, |n| Datum::Numeric(Numeric::new(n, n as u32 % 2))) > 64);
    assert_eq!(bits_a_row(PgType::Bool, |n| Datum::Bool(n % 2 == 0)), 1 + 1);
}

fn page(start: u8, column: u32, index: u64) -> CachedPage {
    let [start, end] = [start, start + 1].map(|key| Bytes::from(vec![key]));
    let columns =
        [(ColumnKey(column, 0, Vec::new()), Kept::Memory(compressed(PgType::Int8, &[Datum::Int8(7)])))].into();
    let validator = Validator { index, ..Validator::default() };
    CachedPage { keys: [start.clone(), start.clone()], span: Span { start, end }, validator, rows: 1, columns }
}

fn cache(memory_bytes: usize, file_blocks: usize, is_encrypted: bool) -> ColumnCache {
    let file = Some(room(file_blocks));
    let tasks = Tasks::deterministic(tokio::runtime::Handle::current());
    ColumnCache::new(&ColumnCacheSize { memory_bytes, file }, is_encrypted, tasks)
}

/// Scans pages, and offers those that are missing. Answers how many were not.
fn hits(cache: &ColumnCache, starts: std::ops::Range<u8>) -> usize {
    let is_kept = |page: &CachedPage| {
        let is_kept = matches!(cache.find(&page.span), Found::Page(_));
        if !is_kept {
            block_on(cache.offer(page.clone()));
        }
        is_kept
    };
    starts.map(|start| page(start, 1, 1)).filter(is_kept).count()
}

#[tokio::test]
async fn a_table_that_is_too_large_keeps_its_part_until_another_is_wanted_instead() {
    let cache = cache(10 * page(0, 1, 1).bytes(), 0, false);
    assert_eq!([hits(&cache, 0..30), hits(&cache, 0..30), hits(&cache, 0..30)], [0, 10, 10]);
    let other: Vec<_> = (0..10).map(|_| hits(&cache, 100..110)).collect();
    assert_eq!((other[1], other[9]), (0, 10));
    assert_eq!(cache.pages.lock().bytes, cache.capacity_bytes);
}

#[tokio::test]
async fn columns_are_joined_only_under_one_validator() {
    let cache = cache(1 << 20, 0, false);
    let columns_after = |page: CachedPage| {
        block_on(cache.offer(page.clone()));
        let Found::Page(kept) = cache.find(&page.span) else { panic!("it is kept") };
        kept.columns.keys().map(|key| key.0).collect::<Vec<_>>()
    };
    assert_eq!([page(0, 1, 5), page(0, 2, 5), page(0, 3, 6)].map(columns_after), [vec![1], vec![1, 2], vec![3]]);
}

#[test]
fn the_blocks_of_a_file_are_used_again_in_any_order() {
    for is_encrypted in [false, true] {
        let (file, random, mut kept) = (file(12, is_encrypted), clock::Random::from_seed(1), Vec::new());
        for _ in 0..300 {
            let bytes = Vec::from_iter((0..random.range(0, 40_000)).map(|_| random.next_u64() as u8));
            while !file.has_room_for(bytes.len()) {
                assert_eq!(file.write(&bytes).unwrap_err().kind(), std::io::ErrorKind::StorageFull);
                kept.swap_remove(random.range(0, kept.len() as u64) as usize);
            }
            kept.push((file.write(&bytes).unwrap(), bytes));
            assert!(kept.iter().all(|(extent, bytes)| extent.read().unwrap() == bytes));
        }
        assert!(file.file.bytes_on_disk().len() <= 12 * file::BLOCK_BYTES);
    }
}

#[test]
fn a_file_leaves_the_last_room_of_its_disk_alone() {
    let file = ColumnFile::create(&ColumnFileRoom { free_bytes_min: u64::MAX, ..room(1) }, false).unwrap();
    assert_eq!(file.write(b"column").unwrap_err().kind(), std::io::ErrorKind::StorageFull);
}

#[tokio::test]
async fn what_finds_no_memory_goes_to_the_file_and_is_forgotten_if_that_is_damaged() {
    let (key, values) = (ColumnKey(1, 0, Vec::new()), Vec::from_iter((0..3_800).map(|n| Datum::Int8(n << 20))));
    let column = Kept::Memory(compressed(PgType::Int8, &values));
    let wide = |start| CachedPage { columns: [(key.clone(), column.clone())].into(), ..page(start, 1, 1) };
    for is_encrypted in [false, true] {
        // Memory for two such pages, and a file for three.
        let cache = cache(3 * wide(0).bytes(), 3 * 2, is_encrypted);
        (0..8).for_each(|start| block_on(cache.offer(wide(start))));
        let last_value = |start| {
            let Found::Page(page) = cache.find(&wide(start).span) else { return None };
            let mut value = Datum::Null;
            block_on(cache.columns(&page, std::slice::from_ref(&key)))?[0]
                .load(PgType::Int8, 3_799, &mut value)
                .unwrap();
            value.as_i64()
        };
        assert_eq!((0..8).filter(|start| last_value(*start) == Some(3_799 << 20)).count(), 5);
        cache.file.as_ref().unwrap().file.damage(b"damage", 100);
        assert_eq!(Vec::from_iter((0..5).filter(|start| last_value(*start).is_none())), [2]);
        cache.offer(wide(2)).await;
        assert_eq!(last_value(2), Some(3_799 << 20));
    }
}

#[test]
fn cached_columns_are_encrypted_and_damaged_blocks_are_reused() {
    for is_encrypted in [false, true] {
        let file = file(1, is_encrypted);
        for _ in 0..2 {
            let mut kept = Kept::Memory(compressed(PgType::Text, &[MARKER.into()]));
            kept.store(&file).unwrap();
            assert_eq!(file.file.shows_marker(), !is_encrypted);

            let mut value = Datum::Null;
            kept.load().unwrap().load(PgType::Text, 0, &mut value).unwrap();
            assert_eq!(value, Datum::from(MARKER));

            file.file.damage(b"damage", 0);
            assert_eq!(kept.load().unwrap_err().kind(), std::io::ErrorKind::InvalidData);
        }
    }
}
