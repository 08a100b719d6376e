//! ltree: the functions and operators on paths of labels.

use sql_error::{SqlError, checkpoint, code};
use sql_types::PgType::{Bool, Int4, Lquery, LqueryArray, Ltree, LtreeArray, Ltxtquery, Text};
use sql_types::special::ltree::{labels, of_labels};
use sql_types::special::{lquery, ltxtquery};
use sql_types::{CaseRules, Datum, parse_text};

use crate::function::{ORDERING, Result, comparisons, function, integer, text};
use crate::{Call, Extension, ExtensionType, Function};

pub(crate) const EXTENSION: Extension = Extension {
    types: &[
        ExtensionType { ty: Ltree, io_functions: ["ltree_in", "ltree_out", "ltree_recv", "ltree_send"] },
        ExtensionType { ty: Lquery, io_functions: ["lquery_in", "lquery_out", "lquery_recv", "lquery_send"] },
        ExtensionType { ty: Ltxtquery, io_functions: ["ltxtq_in", "ltxtq_out", "ltxtq_recv", "ltxtq_send"] },
    ],
    function_groups: &[
        &comparisons(
            ["ltree_eq", "ltree_ne", "ltree_lt", "ltree_le", "ltree_gt", "ltree_ge", "ltree_cmp"],
            ORDERING,
            &[Ltree; 2],
        ),
        PATHS,
        SEARCHES,
    ],
    first_oid: 15_200,
    ..Extension::new("ltree", "1.2", "data type for hierarchical tree-like structures")
};

const PATHS: &[Function] = &[
    function("nlevel", &[Ltree], Int4, |_, a| Ok(Datum::Int4(labels(&a[0]).count() as i32))).cheap(),
    function("ltree2text", &[Ltree], Text, |_, a| Ok(text(&a[0]).into())).cheap(),
    function("text2ltree", &[Text], Ltree, |call, a| parse(call, &a[0])).cheap(),
    function("ltree_addltree", &[Ltree; 2], Ltree, |_, a| concat(&a[0], &a[1])).operators(&["||"]).cheap(),
    function("ltree_addtext", &[Ltree, Text], Ltree, |call, a| concat(&a[0], &parse(call, &a[1])?)).operators(&["||"]),
    function("ltree_textadd", &[Text, Ltree], Ltree, |call, a| concat(&parse(call, &a[0])?, &a[1])).operators(&["||"]),
    function("subltree", &[Ltree, Int4, Int4], Ltree, |_, a| between(&a[0], integer(&a[1]), integer(&a[2]))).cheap(),
    function("subpath", &[Ltree, Int4], Ltree, subpath).cheap(),
    function("subpath", &[Ltree, Int4, Int4], Ltree, subpath).cheap(),
    function("index", &[Ltree; 2], Int4, index),
    function("index", &[Ltree, Ltree, Int4], Int4, index),
    function("lca", &[LtreeArray], Ltree, |call, a| common_ancestor(call, items(&a[0])?)),
    function("lca", &[Ltree; 2], Ltree, common_ancestor),
    function("lca", &[Ltree; 3], Ltree, common_ancestor),
    function("lca", &[Ltree; 4], Ltree, common_ancestor),
    function("lca", &[Ltree; 5], Ltree, common_ancestor),
    function("lca", &[Ltree; 6], Ltree, common_ancestor),
    function("lca", &[Ltree; 7], Ltree, common_ancestor),
    function("lca", &[Ltree; 8], Ltree, common_ancestor),
];

const SEARCHES: &[Function] = &[
    function("ltq_regex", &[Ltree, Lquery], Bool, |c, a| any(&a[0], &a[1], folding(c, lquery::matches)))
        .operators(&["~", "^~"]),
    function("ltq_rregex", &[Lquery, Ltree], Bool, |c, a| any(&a[1], &a[0], folding(c, lquery::matches)))
        .operators(&["~", "^~"]),
    function("_ltq_regex", &[LtreeArray, Lquery], Bool, |c, a| any(&a[0], &a[1], folding(c, lquery::matches)))
        .operators(&["~", "^~"]),
    function("_ltq_rregex", &[Lquery, LtreeArray], Bool, |c, a| any(&a[1], &a[0], folding(c, lquery::matches)))
        .operators(&["~", "^~"]),
    function("_ltq_extract_regex", &[LtreeArray, Lquery], Ltree, |c, a| {
        first(&a[0], &a[1], folding(c, lquery::matches))
    })
    .operators(&["?~"]),
    function("lt_q_regex", &[Ltree, LqueryArray], Bool, |c, a| any(&a[0], &a[1], folding(c, matches_any)))
        .operators(&["?", "^?"]),
    function("lt_q_rregex", &[LqueryArray, Ltree], Bool, |c, a| any(&a[1], &a[0], folding(c, matches_any)))
        .operators(&["?", "^?"]),
    function("_lt_q_regex", &[LtreeArray, LqueryArray], Bool, |c, a| any(&a[0], &a[1], folding(c, matches_any)))
        .operators(&["?", "^?"]),
    function("_lt_q_rregex", &[LqueryArray, LtreeArray], Bool, |c, a| any(&a[1], &a[0], folding(c, matches_any)))
        .operators(&["?", "^?"]),
    function("ltxtq_exec", &[Ltree, Ltxtquery], Bool, |c, a| any(&a[0], &a[1], folding(c, ltxtquery::matches)))
        .operators(&["@", "^@"]),
    function("ltxtq_rexec", &[Ltxtquery, Ltree], Bool, |c, a| any(&a[1], &a[0], folding(c, ltxtquery::matches)))
        .operators(&["@", "^@"]),
    function("_ltxtq_exec", &[LtreeArray, Ltxtquery], Bool, |c, a| any(&a[0], &a[1], folding(c, ltxtquery::matches)))
        .operators(&["@", "^@"]),
    function("_ltxtq_rexec", &[Ltxtquery, LtreeArray], Bool, |c, a| any(&a[1], &a[0], folding(c, ltxtquery::matches)))
        .operators(&["@", "^@"]),
    function("_ltxtq_extract_exec", &[LtreeArray, Ltxtquery], Ltree, |c, a| {
        first(&a[0], &a[1], folding(c, ltxtquery::matches))
    })
    .operators(&["?@"]),
    function("ltree_isparent", &[Ltree, Ltree], Bool, |_, a| any(&a[0], &a[1], is_ancestor))
        .operators(&["@>", "^@>"])
        .cheap(),
    function("_ltree_isparent", &[LtreeArray, Ltree], Bool, |_, a| any(&a[0], &a[1], is_ancestor))
        .operators(&["@>", "^@>"]),
    function("_ltree_r_isparent", &[Ltree, LtreeArray], Bool, |_, a| any(&a[1], &a[0], is_ancestor))
        .operators(&["<@", "^<@"]),
    function("_ltree_extract_isparent", &[LtreeArray, Ltree], Ltree, |_, a| first(&a[0], &a[1], is_ancestor))
        .operators(&["?@>"]),
    function("ltree_risparent", &[Ltree, Ltree], Bool, |_, a| any(&a[0], &a[1], is_descendant))
        .operators(&["<@", "^<@"])
        .cheap(),
    function("_ltree_risparent", &[LtreeArray, Ltree], Bool, |_, a| any(&a[0], &a[1], is_descendant))
        .operators(&["<@", "^<@"]),
    function("_ltree_r_risparent", &[Ltree, LtreeArray], Bool, |_, a| any(&a[1], &a[0], is_descendant))
        .operators(&["@>", "^@>"]),
    function("_ltree_extract_risparent", &[LtreeArray, Ltree], Ltree, |_, a| first(&a[0], &a[1], is_descendant))
        .operators(&["?<@"]),
];

/// Tests a path against a query or another path.
type Matcher = fn(&Datum, &Datum, CaseRules) -> Result<bool>;

fn parse(call: &Call<'_>, path: &Datum) -> Result {
    parse_text(text(path), Ltree, -1, &call.session.types)
}

fn concat(first: &Datum, second: &Datum) -> Result {
    of_labels(&Vec::from_iter(labels(first).chain(labels(second))))
}

/// The labels from `start` up to but excluding `end`, counted from 0.
fn between(path: &Datum, start: i64, end: i64) -> Result {
    let all = Vec::from_iter(labels(path));
    if !(0..all.len() as i64).contains(&start) || end < start {
        return Err(SqlError::new(code::INVALID_PARAMETER_VALUE, "invalid positions"));
    }
    of_labels(&all[start as usize..all.len().min(end as usize)])
}

fn subpath(_: &Call<'_>, a: &[Datum]) -> Result {
    let count = labels(&a[0]).count() as i64;
    let from_end = |offset: i64| if offset < 0 { count + offset } else { offset };

    // PostgreSQL 15 wraps a negative offset around twice.
    let start = from_end(from_end(integer(&a[1])));
    let end = a.get(2).map(integer).map_or(count, |length| if length < 0 { count + length } else { start + length });
    between(&a[0], start, end)
}

fn index(_: &Call<'_>, a: &[Datum]) -> Result {
    let [whole, part] = [&a[0], &a[1]].map(|path| Vec::from_iter(labels(path)));
    let offset = a.get(2).map_or(0, integer);
    let start = if offset < 0 { (whole.len() as i64 + offset).max(0) } else { offset };

    let found = (start as usize..whole.len()).find(|at| {
        checkpoint::work(size_of_val(&part[..]));
        !part.is_empty() && whole[*at..].starts_with(&part)
    });
    Ok(Datum::Int4(found.map_or(-1, |at| at as i32)))
}

/// The longest path that is a proper ancestor of all of these; NULL if there is none.
fn common_ancestor(_: &Call<'_>, paths: &[Datum]) -> Result {
    let Some(first) = paths.first() else { return Ok(Datum::Null) };

    let mut common = Vec::from_iter(labels(first));
    for path in paths {
        let Some(parent_length) = labels(path).count().checked_sub(1) else { return Ok(Datum::Null) };
        let shared = labels(path).zip(&common).take_while(|(own, other)| own == *other).count();
        common.truncate(shared.min(parent_length));
    }
    of_labels(&common)
}

/// The elements of an array, or a single value.
fn items(value: &Datum) -> Result<&[Datum]> {
    let Datum::Array(array) = value else { return Ok(std::slice::from_ref(value)) };
    if array.shape().len() > 1 {
        return Err(SqlError::new(code::ARRAY_SUBSCRIPT_ERROR, "array must be one-dimensional"));
    }
    if checkpoint::each(array.values.iter()).any(Datum::is_null) {
        return Err(SqlError::new(code::NULL_VALUE_NOT_ALLOWED, "array must not contain nulls"));
    }
    Ok(&array.values)
}

fn find<'a>(
    candidates: &'a Datum,
    other: &Datum,
    test: impl Fn(&Datum, &Datum) -> Result<bool>,
) -> Result<Option<&'a Datum>> {
    for candidate in checkpoint::each(items(candidates)?.iter()) {
        if test(candidate, other)? {
            return Ok(Some(candidate));
        }
    }
    Ok(None)
}

fn any(paths: &Datum, other: &Datum, test: impl Fn(&Datum, &Datum) -> Result<bool>) -> Result {
    Ok(Datum::Bool(find(paths, other, test)?.is_some()))
}

fn first(paths: &Datum, other: &Datum, test: impl Fn(&Datum, &Datum) -> Result<bool>) -> Result {
    Ok(find(paths, other, test)?.cloned().unwrap_or_default())
}

fn is_ancestor(path: &Datum, other: &Datum) -> Result<bool> {
    let mut others = labels(other);
    Ok(labels(path).all(|label| others.next() == Some(label)))
}

fn is_descendant(path: &Datum, other: &Datum) -> Result<bool> {
    is_ancestor(other, path)
}

/// A test that ignores case, where the query asks for it, as the database does.
fn folding(call: &Call<'_>, matcher: Matcher) -> impl Fn(&Datum, &Datum) -> Result<bool> {
    let case = call.session.types.folding.case;
    move |path, query| matcher(path, query, case)
}

fn matches_any(path: &Datum, queries: &Datum, case: CaseRules) -> Result<bool> {
    Ok(find(queries, path, |query, path| lquery::matches(path, query, case))?.is_some())
}
