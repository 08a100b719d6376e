//! Builds a jsonb value in one pass.

use sql_error::{SqlError, checkpoint, code, stack};

use super::{ARRAY, HEADER_BYTES, Jsonb, JsonbRef, NUMBER, OBJECT, STRING, key_order};

/// Takes the parts of one value in document order. An object takes keys (strings) and values in turn, in any order of
/// keys; the last of equal keys wins.
#[derive(Clone, Default)]
pub struct JsonbBuilder {
    bytes: Vec<u8>,
    /// Where each finished part of the open containers ends in `bytes`.
    ends: Vec<usize>,
    /// For each open container, its start in `bytes` and its first entry in `ends`.
    open: Vec<(usize, usize)>,
}

impl JsonbBuilder {
    /// Builds a value with a function. Fails as that does, and as [`JsonbBuilder::finish`].
    pub fn build(fill: impl FnOnce(&mut Self) -> Result<(), SqlError>) -> Result<Jsonb, SqlError> {
        let mut builder = JsonbBuilder::with_capacity(64);
        fill(&mut builder)?;
        builder.finish()
    }

    pub(super) fn with_capacity(bytes: usize) -> Self {
        checkpoint::allocate(bytes);
        JsonbBuilder { bytes: Vec::with_capacity(bytes), ends: Vec::with_capacity(16), open: Vec::new() }
    }

    /// Adds an existing value.
    pub fn value(&mut self, value: JsonbRef<'_>) {
        self.finish_part(value.0);
    }

    /// Adds a member to an object.
    pub fn member(&mut self, key: &str, value: JsonbRef<'_>) {
        self.string(key);
        self.value(value);
    }

    /// Adds a string or a key.
    pub fn string(&mut self, text: &str) {
        self.bytes.push(STRING);
        self.finish_part(text.as_bytes());
    }

    /// Adds an integer.
    pub fn integer(&mut self, value: i64) {
        self.digits(itoa::Buffer::new().format(value));
    }

    /// REQUIRES: this is how a finite numeric prints.
    pub(super) fn digits(&mut self, digits: &str) {
        self.bytes.push(NUMBER);
        self.finish_part(digits.as_bytes());
    }

    fn finish_part(&mut self, bytes: &[u8]) {
        checkpoint::allocate(bytes.len());
        self.bytes.extend_from_slice(bytes);
        self.ends.push(self.bytes.len());
    }

    /// Opens an array.
    pub fn begin_array(&mut self) {
        self.begin(ARRAY);
    }

    /// Opens an object.
    pub fn begin_object(&mut self) {
        self.begin(OBJECT);
    }

    fn begin(&mut self, tag: u8) {
        self.open.push((self.bytes.len(), self.ends.len()));
        self.bytes.extend_from_slice(&[tag, 0]);
    }

    /// Closes the innermost open array or object.
    pub fn end(&mut self) {
        let Some((start, first)) = self.open.pop() else { return };
        let base = start + HEADER_BYTES;
        if self.bytes[start] == OBJECT {
            self.sort_members(base, first);
        }

        let count = self.ends.len() - first;
        let deepest = (0..count).map(|at| JsonbRef(self.part(base, first, at)).depth()).max().unwrap_or(0);
        // Every part has a byte, so the count fits where the offsets do.
        let width = match self.bytes.len() - base {
            0..=0xff => 1,
            0x100..=0xffff => 2,
            _ => 4,
        };
        self.bytes[start] |= (width as u8) << 4;
        self.bytes[start + 1] = deepest.saturating_add(1);

        checkpoint::allocate(count * width);
        for offset in self.ends.drain(first..).map(|end| end - base).chain([count]) {
            self.bytes.extend_from_slice(&offset.to_le_bytes()[..width]);
        }
        self.ends.push(self.bytes.len());
    }

    /// A part of the container whose parts start at `base` in the bytes and at `first` in the ends.
    fn part(&self, base: usize, first: usize, index: usize) -> &[u8] {
        &self.bytes[if index == 0 { base } else { self.ends[first + index - 1] }..self.ends[first + index]]
    }

    fn sort_members(&mut self, base: usize, first: usize) {
        let count = (self.ends.len() - first) / 2;
        let key = |member: usize| {
            checkpoint::step();
            self.part(base, first, 2 * member)
        };
        if (1..count).all(|member| key_order(key(member - 1), key(member)).is_lt()) {
            return;
        }

        let mut order = Vec::from_iter(0..count);
        order.sort_by(|a, b| key_order(key(*a), key(*b)).then(b.cmp(a)));
        order.dedup_by(|a, b| key(*a) == key(*b));

        checkpoint::allocate(self.bytes.len() - base);
        let mut bytes = Vec::with_capacity(self.bytes.len() - base);
        let mut ends = Vec::with_capacity(2 * order.len());
        for index in order.into_iter().flat_map(|member| [2 * member, 2 * member + 1]) {
            bytes.extend_from_slice(self.part(base, first, index));
            ends.push(base + bytes.len());
        }
        self.bytes.truncate(base);
        self.bytes.append(&mut bytes);
        self.ends.truncate(first);
        self.ends.append(&mut ends);
    }

    /// Closes all open containers and returns the value.
    ///
    /// # Errors
    /// 54000 if it is too large, 54001 if it nests too deeply.
    pub fn finish(self) -> Result<Jsonb, SqlError> {
        let value = self.finish_at_any_depth()?;
        check_levels(exact_depth(value.root()))?;
        Ok(value)
    }

    pub(super) fn finish_at_any_depth(mut self) -> Result<Jsonb, SqlError> {
        while !self.open.is_empty() {
            self.end();
        }
        if u32::try_from(self.bytes.len()).is_err() {
            let message = format!("size of jsonb value exceeds the maximum of {} bytes", u32::MAX);
            return Err(SqlError::new(code::PROGRAM_LIMIT_EXCEEDED, message));
        }
        Ok(Jsonb(self.bytes))
    }
}

/// Input and functions share this limit, so that a dump can load whatever a table stores.
pub(super) fn check_levels(depth: usize) -> Result<(), SqlError> {
    if depth > stack::LEVELS_MAX {
        return Err(stack::too_deep().hint(format!("A jsonb value may nest {} levels deep.", stack::LEVELS_MAX)));
    }
    Ok(())
}

/// The number of nested containers. Visits only those that are too deep for their header to say.
fn exact_depth(value: JsonbRef<'_>) -> usize {
    match value.depth() {
        u8::MAX => stack::level(|| 1 + value.parts(value.kind()).iter().map(exact_depth).max().unwrap_or(0)),
        depth => depth.into(),
    }
}
