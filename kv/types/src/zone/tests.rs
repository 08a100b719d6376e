use bytes::Bytes;

use super::*;
use crate::descriptor::RangeDescriptor;

fn zone(options: &[(&str, &str)]) -> Zone {
    let mut zone = Zone::default();
    options.iter().for_each(|(name, value)| zone.set(name, value).unwrap());
    zone
}

#[test]
fn what_is_shown_can_be_set() {
    for (name, given, shown) in [
        (NUM_REPLICAS, "5", "5"),
        (CONSTRAINTS, " [ +region=eu , \"-zone=a\" ] ", "[+region=eu,-zone=a]"),
        (CONSTRAINTS, "{}", "[]"),
        (CONSTRAINTS, r#"{+region=eu: 2, "+region=us,+zone=b":1}"#, r#"{"+region=eu": 2, "+region=us,+zone=b": 1}"#),
        (LEASE_PREFERENCES, "[[+region=eu, +zone=a] , [-region=us]]", "[[+region=eu,+zone=a], [-region=us]]"),
        (LEASE_PREFERENCES, "[]", "[]"),
        (GC_TTL_SECONDS, "600", "600"),
        (RANGE_MAX_BYTES, "2MiB", "2097152"),
    ] {
        let set = zone(&[(name, given)]);
        assert!(set.variables().contains(&(name, shown.to_owned())), "{set:?}");
        assert_eq!(zone(&[(name, shown)]), set);
    }
}

#[test]
fn what_does_not_fit_is_refused_and_changes_nothing() {
    let wrong: [(&str, &[&str]); 6] = [
        (NUM_REPLICAS, &["0", "33", ""]),
        (NUM_VOTERS, &["0", "4", "11", ""]),
        (CONSTRAINTS, &["", "+a=b", "[a=b]", "[+ssd]", "[é=b]", "[+a=b,]", "[-a=b -c=d]", "{+a=b}", "{+a=b: 0}"]),
        (LEASE_PREFERENCES, &["[+a=b]", "[[]]", "[[+a=b][+a=c]]", "[[+a=b], x]"]),
        (GC_TTL_SECONDS, &["0", "-1", "1h"]),
        (RANGE_MAX_BYTES, &["1000", "much"]),
    ];
    for (name, values) in wrong {
        for value in values {
            let mut zone = Zone::default();
            assert!(matches!(zone.set(name, value), Err(InvalidZone::Value { .. })), "{name} = {value}");
            assert_eq!(zone, Zone::default());
        }
    }
}

#[test]
fn a_span_inherits_from_those_around_it_and_equal_neighbours_are_one_zone() {
    let span = |start: &'static str, end: &'static str, name: &str, value: &str| SpanConfig {
        start: start.into(),
        end: end.into(),
        options: [(name.to_owned(), value.to_owned())].into(),
    };
    let spans = vec![
        span("f", "h", NUM_REPLICAS, "5"),
        span("b", "c", GC_TTL_SECONDS, "9"),
        span("g", "h", NUM_REPLICAS, "7"),
        span("b", "f", NUM_REPLICAS, "5"),
    ];
    let zones = Zones::new(Zone::default(), spans);
    let of = |key: &str| zones.at(key.as_bytes());
    assert_eq!(["a", "b", "c", "f", "g", "h"].map(|key| of(key).num_replicas.unwrap_or(0)), [0, 5, 5, 5, 7, 0]);
    assert_eq!((of("b").gc_ttl.as_secs(), of("c").gc_ttl), (9, Zone::default().gc_ttl));
    let range = |start: &'static str, end: &'static str| RangeDescriptor {
        start: start.into(),
        end: end.into(),
        ..RangeDescriptor::default()
    };
    assert_eq!(zones.boundary_in(&range("c", "g")), None);
    assert_eq!(zones.boundary_in(&range("c", "")), Some(&Bytes::from("g")));
}
