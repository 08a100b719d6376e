//! Searches among networks and among ltree paths. Both sort a value directly before its descendants, so those are one
//! range of terms. Its ancestors are looked up one by one.

use kv_types::encoding;
use sql_types::special::ltree;
use sql_types::{Datum, Network, PgType, TypeSettings, to_text, unicode};

use super::{TERM_BYTES, Term, TermRange, term};

/// Follows each label in the key of an ltree.
const LABEL_END: u8 = 1;

pub(super) fn network_search(operator: &str, value: &Datum) -> Option<Vec<TermRange>> {
    let Datum::Network(network) = *value else { return None };
    let subnets = [between(network, last_address(network).with_prefix(u8::MAX))];

    // Supernets with the same network address are adjacent.
    let truncated =
        Vec::from_iter((0..=network.prefix_bits()).map(|bits| network.with_prefix(bits).cast(PgType::Cidr)));
    let runs = truncated.chunk_by(|one, next| one.address() == next.address());
    let supernets = runs.map(|run| between(run[0], last_address(run[run.len() - 1])));

    match operator {
        "<<" | "<<=" => Some(subnets.into()),
        ">>" | ">>=" => Some(supernets.collect()),
        "&&" => Some(supernets.chain(subnets).collect()),
        _ => None,
    }
}

fn last_address(network: Network) -> Network {
    network.with_number(network.number() | network.host_mask())
}

fn between(first: Network, last: Network) -> TermRange {
    TermRange::inclusive(term_of(&first.cast(PgType::Cidr).to_key()), &term_of(&last.to_key()))
}

pub(super) fn path_search(operator: &str, value: &Datum) -> Option<Vec<TermRange>> {
    match (operator, value.natural_type()?) {
        ("<@", PgType::Ltree) => descendants(path_key(ltree::labels(value))),
        ("@>", PgType::Ltree) => {
            let key = path_key(ltree::labels(value));
            // Longer ancestors have the same term as the path itself.
            let ends = (0..key.len().min(TERM_BYTES)).filter(|end| *end == 0 || key[end - 1] == LABEL_END);
            Some(ends.chain([key.len()]).map(|end| term_of(&key[..end]).into()).collect())
        }
        ("~", PgType::Lquery) => {
            let pattern = to_text(value, PgType::Lquery, -1, &TypeSettings::default());
            let is_literal = |item: &&str| item.chars().all(|one| unicode::is_letter_or_number(one) || one == '_');
            descendants(path_key(pattern.split('.').take_while(is_literal)))
        }
        _ => None,
    }
}

fn path_key<'a>(labels: impl Iterator<Item = &'a str>) -> Vec<u8> {
    labels.flat_map(|label| label.bytes().chain([LABEL_END])).collect()
}

/// `None` for the root.
fn descendants(mut key: Vec<u8>) -> Option<Vec<TermRange>> {
    let first = term_of(&key);
    *key.last_mut()? += 1;
    Some(vec![TermRange::inclusive(first, &term_of(&key))])
}

/// The ordered term of a value that sorts by these bytes.
fn term_of(bytes: &[u8]) -> Term {
    let mut key = Vec::new();
    encoding::put_bytes(&mut key, bytes);
    term(&key)
}
