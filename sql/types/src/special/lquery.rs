//! lquery: a pattern for whole [paths](super::ltree), such as `top.*{0,2}.!a|b*`. It is held as its normalized text.

use sql_error::{SqlError, checkpoint, code};

use super::base_type::{BaseType, Result, receive_versioned, send_versioned};
use super::ltree::{LEVELS_MAX, LabelPattern, Scanner, labels};
use crate::{CaseRules, Datum, Encoding, PgType, Special, TextStyle, TypeSettings};

/// Whether a path matches a pattern.
///
/// # Errors
/// 42601 if the stored pattern is corrupt.
pub fn matches(path: &Datum, query: &Datum, case: CaseRules) -> Result<bool> {
    let labels = Vec::from_iter(labels(path));

    // Whether the levels so far can match exactly this many labels.
    let mut reached = vec![false; labels.len() + 1];
    reached[0] = true;
    for level in parse(query.encoded_text())? {
        let (least, most) = level.repeats.unwrap_or((1, 1));
        let mut next = vec![false; reached.len()];
        for start in checkpoint::each(0..reached.len()).filter(|start| reached[*start]) {
            let run = labels[start..].iter().take(most).take_while(|label| level.accepts(label, case)).count();
            if run >= least {
                next[start + least..=start + run].fill(true);
            }
        }
        reached = next;
    }
    Ok(reached[labels.len()])
}

pub(super) struct Methods;

impl BaseType for Methods {
    fn parse(&self, text: &str, ty: PgType, _: &TypeSettings) -> Result<Special> {
        Ok(Special::Encoded(ty, Vec::from_iter(parse(text)?.iter().map(Level::to_text)).join(".").into()))
    }

    fn format(&self, value: &Special, _: TextStyle) -> String {
        value.encoded_text().to_owned()
    }

    fn receive(&self, bytes: &[u8], ty: PgType, settings: &TypeSettings) -> Result<Special> {
        self.parse(&receive_versioned(bytes, ty, settings)?, ty, settings)
    }

    fn send(&self, value: &Special, encoding: Encoding) -> Result<Vec<u8>> {
        send_versioned(value.encoded_text(), encoding)
    }

    fn is_ordered(&self) -> bool {
        false
    }
}

/// The part of a pattern between two dots.
struct Level<'a> {
    /// Empty for `*`.
    alternatives: Vec<LabelPattern<'a>>,
    is_negated: bool,
    /// The least and the most labels that it matches; `None` for one label without a quantifier.
    repeats: Option<(usize, usize)>,
}

impl Level<'_> {
    fn accepts(&self, label: &str, case: CaseRules) -> bool {
        checkpoint::step();
        self.alternatives.is_empty()
            || self.alternatives.iter().any(|pattern| pattern.matches(label, case)) != self.is_negated
    }

    fn to_text(&self) -> String {
        let is_star = self.alternatives.is_empty();
        let bound = |count: usize, default| if count == default { String::new() } else { count.to_string() };
        let quantifier = match self.repeats {
            None => String::new(),
            Some((0, LEVELS_MAX)) if is_star => String::new(),
            Some((least, most)) if least == most => format!("{{{least}}}"),
            Some((least, most)) => format!("{{{},{}}}", bound(least, 0), bound(most, LEVELS_MAX)),
        };

        let alternatives = Vec::from_iter(self.alternatives.iter().map(LabelPattern::to_text)).join("|");
        format!(
            "{}{}{quantifier}",
            if self.is_negated { "!" } else { "" },
            if is_star { "*" } else { alternatives.as_str() }
        )
    }
}

fn parse(text: &str) -> Result<Vec<Level<'_>>> {
    Scanner::new(text, PgType::Lquery).levels(level)
}

fn level<'a>(scanner: &mut Scanner<'a>) -> Result<Level<'a>> {
    if scanner.take('*') {
        let repeats = quantifier(scanner)?.or(Some((0, LEVELS_MAX)));
        return Ok(Level { alternatives: Vec::new(), is_negated: false, repeats });
    }

    let is_negated = scanner.take('!');
    let mut alternatives = vec![scanner.pattern()?];
    while scanner.take('|') {
        alternatives.push(scanner.pattern()?);
    }
    Ok(Level { alternatives, is_negated, repeats: quantifier(scanner)? })
}

fn quantifier(scanner: &mut Scanner<'_>) -> Result<Option<(usize, usize)>> {
    if !scanner.take('{') {
        return Ok(None);
    }

    let (least, most) = match (count(scanner)?, scanner.take(',')) {
        (least, true) => (least.unwrap_or(0), count(scanner)?.unwrap_or(LEVELS_MAX)),
        (Some(exact), false) => (exact, exact),
        (None, false) => return Err(scanner.error()),
    };
    if least > most {
        return Err(scanner.error().detail(format!("Low limit ({least}) is greater than high limit ({most}).")));
    }
    if scanner.take('}') { Ok(Some((least, most))) } else { Err(scanner.error()) }
}

fn count(scanner: &mut Scanner<'_>) -> Result<Option<usize>> {
    let digits = scanner.take_while(|c| c.is_ascii_digit());
    match digits.parse::<usize>() {
        _ if digits.is_empty() => Ok(None),
        Ok(count @ ..=LEVELS_MAX) => Ok(Some(count)),
        _ => Err(SqlError::new(
            code::PROGRAM_LIMIT_EXCEEDED,
            format!("an lquery repeat count cannot exceed {LEVELS_MAX}"),
        )),
    }
}
