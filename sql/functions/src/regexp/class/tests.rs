use super::*;

#[test]
fn every_named_class_is_one() {
    let has_letter = |name: &&str| contains(&named(name, false, Letters::Unicode).expect("a class"), 'a');
    let with_letter: Vec<&str> = NAMED.iter().map(|(name, _)| *name).filter(has_letter).collect();
    assert_eq!(with_letter, ["alpha", "alnum", "word", "xdigit", "lower", "ascii", "print", "graph"]);
}
