//! Sets of characters. Letters are Unicode's and digits are ASCII's, as PostgreSQL has them under a UTF-8 locale.
//! Under the collation "C", named classes and case folding cover only ASCII.

use std::rc::Rc;

use regex_syntax::hir::{Class, ClassUnicode, ClassUnicodeRange, HirKind};

use crate::letters::Letters;

/// The classes by their names, in the syntax of the regex-syntax crate.
const NAMED: [(&str, &str); 14] = [
    ("alpha", r"[\p{Alphabetic}\p{Nd}--0-9]"),
    ("alnum", r"[\p{Alphabetic}\p{Nd}]"),
    ("word", r"[\p{Alphabetic}\p{Nd}_]"),
    ("digit", "[0-9]"),
    ("xdigit", "[0-9a-fA-F]"),
    ("lower", r"\p{Lowercase}"),
    ("upper", r"\p{Uppercase}"),
    ("space", r"[\s--\x85\xa0\u2007\u202f]"),
    ("blank", r"[ \t]"),
    ("ascii", r"[\x00-\x7f]"),
    ("cntrl", r"\p{Cc}"),
    ("print", r"[^\p{Cc}\p{Cn}\u2028\u2029]"),
    ("graph", r"[[^\p{Cc}\p{Cn}\s]\xa0\u2007\u202f]"),
    ("punct", r"[[^\p{Cc}\p{Cn}\s\p{Alphabetic}\p{Nd}]\xa0\u2007\u202f]"),
];

thread_local! {
    static CLASSES: [std::cell::OnceCell<Rc<ClassUnicode>>; NAMED.len()] = Default::default();
    static WORD: Rc<ClassUnicode> = shorthand('w', Letters::Unicode);
}

/// `[:name:]`.
pub fn named(name: &str, ignores_case: bool, letters: Letters) -> Option<Rc<ClassUnicode>> {
    let name = if ignores_case && matches!(name, "lower" | "upper") { "alpha" } else { name };
    let place = NAMED.iter().position(|(known, _)| *known == name)?;
    let build = || match regex_syntax::parse(NAMED[place].1).expect("the table is tested").into_kind() {
        HirKind::Class(Class::Unicode(class)) => Rc::new(class),
        _ => unreachable!("the table has classes only"),
    };
    let class = CLASSES.with(|classes| classes[place].get_or_init(build).clone());
    // PostgreSQL's control characters are the same in every locale.
    Some(if letters == Letters::Ascii && name != "cntrl" { Rc::new(ascii_part(&class)) } else { class })
}

fn ascii_part(class: &ClassUnicode) -> ClassUnicode {
    let mut ascii = ClassUnicode::new([ClassUnicodeRange::new('\0', '\x7f')]);
    ascii.intersect(class);
    ascii
}

/// `\d`, `\s`, `\w`, and in upper case what is not in them.
pub fn shorthand(letter: char, letters: Letters) -> Rc<ClassUnicode> {
    let name = match letter.to_ascii_lowercase() {
        'd' => "digit",
        's' => "space",
        _ => "word",
    };
    let mut class = named(name, false, letters).expect("these are in the table");
    if letter.is_ascii_uppercase() {
        Rc::make_mut(&mut class).negate();
    }
    class
}

/// The characters from one code to another, both included.
pub fn range(low: u32, high: u32, ignores_case: bool, letters: Letters) -> ClassUnicode {
    // An escape may name a code that is no character.
    let first = char::from_u32(low).or((low < 0xe000).then_some('\u{e000}'));
    let last = char::from_u32(high).unwrap_or(if high < 0xe000 { '\u{d7ff}' } else { char::MAX });
    let mut class =
        ClassUnicode::new(first.filter(|first| *first <= last).map(|first| ClassUnicodeRange::new(first, last)));
    if ignores_case && letters == Letters::Ascii {
        let mut folded = ascii_part(&class);
        folded.case_fold_simple();
        class.union(&ascii_part(&folded));
    } else if ignores_case {
        class.case_fold_simple();
    }
    class
}

pub fn contains(class: &ClassUnicode, c: char) -> bool {
    let ranges = class.ranges();
    ranges.get(ranges.partition_point(|range| range.end() < c)).is_some_and(|range| range.start() <= c)
}

pub fn is_word(c: char, letters: Letters) -> bool {
    if c.is_ascii() || letters == Letters::Ascii {
        c.is_ascii_alphanumeric() || c == '_'
    } else {
        WORD.with(|word| contains(word, c))
    }
}

#[cfg(test)]
mod tests;
