//! Detects constants that hold the time of binding, such as `'now'::timestamp`.

use std::cell::Cell;

use sql_types::PgType;

const RELATIVE_WORDS: [&str; 4] = ["now", "today", "tomorrow", "yesterday"];

thread_local! {
    /// How many this thread has made. Views, defaults and inlined functions have binders of their own.
    static COUNT: Cell<u64> = const { Cell::new(0) };
}

/// Binds a statement, and also returns whether it may have got such a constant.
pub fn watch<T>(bind: impl FnOnce() -> T) -> (T, bool) {
    let before = COUNT.get();
    let bound = bind();
    (bound, COUNT.get() != before)
}

/// Records that a constant of this type was computed from a text.
pub(super) fn note(text: &str, ty: PgType) {
    let ty = ty.element().unwrap_or(ty);
    let is_relative = |word: &str| RELATIVE_WORDS.iter().any(|relative| word.eq_ignore_ascii_case(relative));
    let may_hold_time = matches!(ty.category(), 'D' | 'R') || ty.user_oid().is_some();

    // A time of day takes the current offset of its zone.
    if ty == PgType::TimeTz || (may_hold_time && text.split(|c: char| !c.is_ascii_alphabetic()).any(is_relative)) {
        COUNT.set(COUNT.get() + 1);
    }
}
