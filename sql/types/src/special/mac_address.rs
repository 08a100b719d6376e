//! macaddr and macaddr8.

use sql_error::{SqlError, checkpoint, code};

use super::base_type::{BaseType, Result, mismatch};
use crate::input::{fixed, invalid_syntax};
use crate::{CastContext, Datum, PgType, Special, TextStyle, TypeSettings};

pub(super) struct Methods;

impl BaseType for Methods {
    fn parse(&self, text: &str, ty: PgType, _: &TypeSettings) -> Result<Special> {
        let address = match ty {
            PgType::MacAddr => parse_six(text).map(Special::MacAddr),
            _ => parse_eight(text).map(Special::MacAddr8),
        };
        address.ok_or_else(|| invalid_syntax(ty.typname(), text))
    }

    fn format(&self, value: &Special, _: TextStyle) -> String {
        format(&self.store(value))
    }

    fn receive(&self, bytes: &[u8], ty: PgType, _: &TypeSettings) -> Result<Special> {
        match (ty, bytes) {
            (PgType::MacAddr8, &[a, b, c, d, e, f]) => Ok(Special::MacAddr8([a, b, c, 0xff, 0xfe, d, e, f])),
            _ => self.load(bytes, ty),
        }
    }

    fn store(&self, value: &Special) -> Vec<u8> {
        match value {
            Special::MacAddr(octets) => octets.into(),
            Special::MacAddr8(octets) => octets.into(),
            _ => mismatch(),
        }
    }

    fn load(&self, bytes: &[u8], ty: PgType) -> Result<Special> {
        if ty == PgType::MacAddr { fixed(bytes).map(Special::MacAddr) } else { fixed(bytes).map(Special::MacAddr8) }
    }

    fn cast_context(&self, from: PgType, to: PgType) -> Option<CastContext> {
        [from, to].iter().all(|ty| matches!(ty, PgType::MacAddr | PgType::MacAddr8)).then_some(CastContext::Implicit)
    }

    fn cast(&self, value: &Datum, _: PgType, _: &TypeSettings) -> Result<Datum> {
        match value.as_special() {
            Some(&Special::MacAddr([a, b, c, d, e, f])) => Ok(Special::MacAddr8([a, b, c, 0xff, 0xfe, d, e, f]).into()),
            Some(&Special::MacAddr8([a, b, c, 0xff, 0xfe, d, e, f])) => Ok(Special::MacAddr([a, b, c, d, e, f]).into()),
            _ => {
                Err(SqlError::new(code::NUMERIC_VALUE_OUT_OF_RANGE, "macaddr8 data out of range to convert to macaddr"))
            }
        }
    }
}

/// Six octets, each by itself, or in groups of two, three or six.
fn parse_six(text: &str) -> Option<[u8; 6]> {
    let text = text.trim_ascii();
    let separator = text.chars().find(|c| !c.is_ascii_hexdigit()).unwrap_or(':');
    let groups: Vec<&str> = text.splitn(7, separator).collect();
    let digits: String = match (groups.len(), separator) {
        (6, ':' | '-') if groups.iter().all(|group| (1..=2).contains(&group.len())) => {
            groups.iter().map(|group| format!("{group:0>2}")).collect()
        }
        (count @ 1, _) | (count @ 2, ':' | '-') | (count @ 3, '.' | '-')
            if groups.iter().all(|group| group.len() == 12 / count) =>
        {
            groups.concat()
        }
        _ => return None,
    };
    octets(&digits)?.try_into().ok()
}

/// Six or eight octets, behind any of which one kind of separator may stand. Six get `ff:fe` in their middle.
fn parse_eight(text: &str) -> Option<[u8; 8]> {
    let text = text.trim_ascii();
    let separator = text.chars().find(|c| matches!(c, ':' | '-' | '.')).unwrap_or(':');
    let groups = text.split_terminator(separator).map(|group| octets(group).filter(|octets| !octets.is_empty()));
    match groups.collect::<Option<Vec<_>>>()?.concat()[..] {
        [a, b, c, d, e, f] => Some([a, b, c, 0xff, 0xfe, d, e, f]),
        ref all => all.try_into().ok(),
    }
}

fn octets(digits: &str) -> Option<Vec<u8>> {
    checkpoint::step();
    let digit = |byte: &u8| char::from(*byte).to_digit(16);
    digits.as_bytes().chunks(2).map(|pair| Some((digit(&pair[0])? << 4 | digit(pair.get(1)?)?) as u8)).collect()
}

fn format(octets: &[u8]) -> String {
    octets.iter().map(|octet| format!("{octet:02x}")).collect::<Vec<_>>().join(":")
}
