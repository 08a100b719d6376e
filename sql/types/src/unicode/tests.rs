use super::{is_letter, is_letter_or_number, lower, lowercase, upper};

/// The checksum was taken from the methods of `char` in Rust 1.95, which computed the keys of existing indexes. White
/// space still comes from the compiler, so a compiler that changes it fails here.
#[test]
fn the_tables_are_those_of_existing_indexes() {
    let properties = ('\0'..=char::MAX).flat_map(|c| -> [u64; 5] {
        [lower(c).into(), upper(c).into(), is_letter(c).into(), is_letter_or_number(c).into(), c.is_whitespace().into()]
    });
    let checksum = properties.fold(0_u64, |sum, part| (sum ^ part).wrapping_mul(0x100_0000_01B3));
    assert_eq!(checksum, 0x3C4D_DC5C_2347_AF4A);
}

#[test]
fn full_lower_case_differs_only_for_dotted_i_and_final_sigma() {
    for c in ('\0'..='\u{1FFFF}').filter(|c| *c != 'İ') {
        assert_eq!(lowercase(&c.to_string()), lower(c).to_string());
    }
    assert_eq!(lowercase("İ ΣΑΣ É\u{A7DD}É"), "i\u{307} σας é\u{A7DD}é");
}
