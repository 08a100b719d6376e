use super::*;

fn consistent(start: &'static str, end: &'static str) -> CheckInfo {
    let descriptor = RangeDescriptor { start: start.into(), end: end.into(), ..RangeDescriptor::default() };
    CheckInfo { descriptor, status: CheckStatus::Consistent, detail: String::new() }
}

fn gaps(checked: &[(&'static str, &'static str)]) -> Vec<(Bytes, Bytes)> {
    let checked = checked.iter().map(|(start, end)| consistent(start, end)).collect();
    let all = with_gaps(checked, &Span { start: "b".into(), end: "y".into() });
    let added = all.into_iter().filter(|result| result.status == CheckStatus::Indeterminate);
    added.map(|gap| (gap.descriptor.start, gap.descriptor.end)).collect()
}

#[test]
fn keys_that_no_listed_range_holds_are_indeterminate() {
    let expected = [("b", "c"), ("f", "h"), ("x", "y")].map(|(start, end)| (Bytes::from(start), Bytes::from(end)));
    assert_eq!(gaps(&[("c", "f"), ("h", "x")]), expected);
}

#[test]
fn overlapping_and_unbounded_ranges_leave_no_gap() {
    assert_eq!(gaps(&[("a", "p"), ("d", "f"), ("p", "")]), []);
}
