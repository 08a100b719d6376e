use super::*;
use crate::golden::{check, lines, settings, type_named};
use crate::to_text;

#[test]
fn binary_is_postgres_binary_both_ways() {
    let settings = settings();
    let mut differences = Vec::new();
    for line in lines(include_str!("golden.tsv")) {
        let (ty, typmod) = type_named(&line[0]);
        let datum = parse_text(&line[1], ty, typmod, &settings).expect("what PostgreSQL reads");
        let mut bytes = Vec::new();
        encode_binary(&datum, ty, typmod, crate::Encoding::UTF8, &mut bytes).expect("a value of the type");
        let hexadecimal: String = bytes.iter().map(|byte| format!("{byte:02x}")).collect();
        if hexadecimal != line[2] {
            differences.push(format!("{} {:?}: expected {}, found {hexadecimal}", line[0], line[1], line[2]));
        }
        let back = decode_binary(&bytes, ty, typmod, &TypeSettings::default()).expect("what was written");
        let (back, there) = (to_text(&back, ty, typmod, &settings), to_text(&datum, ty, typmod, &settings));
        if back != there {
            differences.push(format!("{} {:?}: {there} came back as {back}", line[0], line[1]));
        }
    }
    check(differences);
}

#[test]
fn malformed_binary_is_refused_not_panicked_on() {
    let types = PgType::ALL.iter().copied();
    for ty in types {
        for length in 0..24 {
            let _ = decode_binary(&vec![0xff; length], ty, -1, &TypeSettings::default());
            let _ = decode_binary(&vec![0; length], ty, -1, &TypeSettings::default());
        }
    }
    let code = |length: i32| {
        let header = [1, 0, 23, length, 1].map(i32::to_be_bytes).concat();
        decode_binary(&header, PgType::Int4Array, -1, &TypeSettings::default()).expect_err("no elements follow").code
    };
    assert_eq!([code(100_000_000), code(i32::MAX), code(-1)], ["08P01", "54000", "54000"]);
}
