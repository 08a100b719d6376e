//! Random changes to bytes.

use std::ops::Range;

use clock::Random;

const LENGTH_MAX: usize = 256 << 10;
const MARKS: &[u8] = b"\0\t\n\r \"'\\()[]{}<>,.:;+-*/%$&|!=?@#_09eENTxu\x7f\x80\xff";
const INTEGERS: [i32; 11] = [0, 1, 2, 4, -1, -2, 0x7fff, 0xffff, 1 << 26, i32::MAX, i32::MIN];
const WORDS: &str = "0 -1 255 32768 65536 2147483647 -2147483648 4294967296 9223372036854775807 -9223372036854775808 \
    99999999999999999999 1e308 1e-400 1e9999 294276 5874897 NaN infinity -infinity NULL é İ € 😀 \u{feff} \\. \\u0000 \\ud800 $$ /* []";

/// A number below `end`, which must not be zero.
pub fn below(random: &Random, end: usize) -> usize {
    (random.next_u64() % end as u64) as usize
}

/// One of the items, which must not be empty.
pub fn pick<'a, T>(random: &Random, items: &'a [T]) -> &'a T {
    &items[below(random, items.len())]
}

/// Changes one place. New material may come from `donor`.
pub fn mutate(random: &Random, bytes: &mut Vec<u8>, donor: &[u8]) {
    let span = span_of(random, bytes);
    let at = span.start;
    let overwriting = |count: usize| at..bytes.len().min(at + count);
    let (replaced, new): (Range<usize>, Vec<u8>) = match below(random, 12) {
        0 => (overwriting(1), vec![random.next_u64() as u8]),
        1 | 2 => (overwriting(below(random, 2)), vec![*pick(random, MARKS)]),
        3 => (overwriting(4), pick(random, &INTEGERS).to_be_bytes().to_vec()),
        4 => (span, Vec::new()),
        5 => (at..bytes.len(), Vec::new()),
        6 | 7 => (span, pick(random, &WORDS.split(' ').collect::<Vec<_>>()).as_bytes().to_vec()),
        8 => (at..at, donor[span_of(random, donor)].to_vec()),
        9 | 10 => (span, donor[span_of(random, donor)].to_vec()),
        _ => {
            // Long runs find unbounded recursion and quadratic loops. They are rare because they are slow.
            let count = if random.chance(0.005) { 1_usize << below(random, 17) } else { 1 + below(random, 8) };
            (at..at, bytes[span.clone()].repeat(count.min(LENGTH_MAX / span.len().max(1))))
        }
    };
    *bytes = [&bytes[..replaced.start], &new[..], &bytes[replaced.end..]].concat();
    bytes.truncate(LENGTH_MAX);
}

/// A short span, usually widened to whole words.
fn span_of(random: &Random, bytes: &[u8]) -> Range<usize> {
    let start = below(random, bytes.len() + 1);
    let end = bytes.len().min(start + below(random, 2 << below(random, 5)));
    if random.chance(0.3) {
        return start..end;
    }
    let before = bytes[..start].iter().rev().take_while(|byte| byte.is_ascii_alphanumeric()).count();
    let after = bytes[end..].iter().take_while(|byte| byte.is_ascii_alphanumeric()).count();
    start - before..end + after
}
