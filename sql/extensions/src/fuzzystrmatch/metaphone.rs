//! PostgreSQL's variant of Metaphone. Applications store the codes, and rphonetic's differ for words such as "night".

pub(super) fn encode(word: &str) -> String {
    let word = word.trim_start_matches(|c: char| !c.is_ascii_alphabetic()).to_ascii_uppercase();
    let letters = word.as_bytes();

    let (start, mut at) = match letters {
        [b'A', b'E', ..] | [b'G' | b'K' | b'P', b'N', ..] | [b'W', b'H' | b'R', ..] => (&word[1..2], 2),
        [b'X', ..] => ("S", 1),
        [first, ..] if is_vowel(*first) => (&word[..1], 1),
        _ => ("", 0),
    };

    let mut code = start.to_owned();
    while at < letters.len() {
        let (sound, length) = sound(&letters[..at], &letters[at..]);
        code.extend(sound.iter().copied().map(char::from));
        at += length;
    }
    code
}

/// The code for the start of `rest`, and the number of letters that it covers.
fn sound<'a>(before: &[u8], rest: &'a [u8]) -> (&'a [u8], usize) {
    let (code, length) = match (before, rest) {
        ([.., last], [next, ..]) if last == next && *next != b'C' => ("", 1),
        ([.., b'M'], [b'B', ..]) | ([.., b'C'], [b'K', ..]) => ("", 1),
        (_, [b'C', b'I', b'A', ..] | [b'S' | b'T', b'I', b'O' | b'A', ..]) => ("X", 2),
        ([.., b'S'], [b'C', b'E' | b'I' | b'Y', ..]) => ("", 1),
        (_, [b'C', b'E' | b'I' | b'Y', ..]) => ("S", 1),
        ([.., b'S'], [b'C', b'H', ..]) | (_, [b'C', b'H', b'R', ..]) => ("K", 2),
        (_, [b'C' | b'S', b'H', ..]) => ("X", 2),
        (_, [b'S', b'C', b'H', b'W', ..]) => ("X", 3),
        (_, [b'D', b'G', b'E' | b'I' | b'Y', ..]) => ("J", 2),
        ([.., b'B' | b'D' | b'H', _, _] | [.., b'H', _, _, _], [b'G', b'H', ..]) => ("", 2),
        (_, [b'G' | b'P', b'H', ..]) => ("F", 2),
        (_, [b'G', b'N', after @ ..])
            if after.starts_with(b"ED") || !after.first().is_some_and(u8::is_ascii_alphabetic) =>
        {
            ("", 1)
        }
        (_, [b'G', b'E' | b'I' | b'Y', ..]) => ("J", 1),
        (_, [b'T', b'H', ..]) => ("0", 2),
        ([.., b'C' | b'G' | b'P' | b'S' | b'T'], [b'H', ..]) => ("", 1),
        (_, [b'H' | b'W' | b'Y', next, ..]) if is_vowel(*next) => return (&rest[..1], 1),
        (_, [b'C' | b'G' | b'Q', ..]) => ("K", 1),
        (_, [b'D', ..]) => ("T", 1),
        (_, [b'V', ..]) => ("F", 1),
        (_, [b'X', ..]) => ("KS", 1),
        (_, [b'Z', ..]) => ("S", 1),
        (_, [letter, ..]) if b"BFJKLMNPRST".contains(letter) => return (&rest[..1], 1),
        _ => ("", 1),
    };
    (code.as_bytes(), length)
}

fn is_vowel(letter: u8) -> bool {
    b"AEIOU".contains(&letter)
}
