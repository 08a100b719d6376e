//! The text of macaddr and macaddr8.

use sql_error::checkpoint;

/// Six octets, each by itself, or in groups of two, three or six.
pub(super) fn parse_six(text: &str) -> Option<[u8; 6]> {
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
pub(super) fn parse_eight(text: &str) -> Option<[u8; 8]> {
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

pub(super) fn format(octets: &[u8]) -> String {
    octets.iter().map(|octet| format!("{octet:02x}")).collect::<Vec<_>>().join(":")
}
