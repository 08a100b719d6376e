//! Character classification and case mapping, which depend on the collation.

/// The characters that count as letters.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Letters {
    /// Those of Unicode, as in the locale `C.UTF-8`.
    #[default]
    Unicode,
    /// Only `A` to `Z` and `a` to `z`, as in the locale `C`.
    Ascii,
}

impl Letters {
    /// Maps one character to one, as PostgreSQL does: `ß` stays unchanged.
    pub(crate) fn upper(self, c: char) -> char {
        if self == Letters::Ascii {
            return c.to_ascii_uppercase();
        }
        let mut mapped = c.to_uppercase();
        mapped.next().filter(|_| mapped.len() == 0).unwrap_or(c)
    }

    pub(crate) fn lower(self, c: char) -> char {
        match self {
            Letters::Unicode => c.to_lowercase().next().unwrap_or(c),
            Letters::Ascii => c.to_ascii_lowercase(),
        }
    }

    pub(crate) fn lowercase(self, text: &str) -> String {
        if text.is_ascii() { text.to_ascii_lowercase() } else { text.chars().map(|c| self.lower(c)).collect() }
    }

    pub(crate) fn uppercase(self, text: &str) -> String {
        if text.is_ascii() { text.to_ascii_uppercase() } else { text.chars().map(|c| self.upper(c)).collect() }
    }

    pub(crate) fn is_alphanumeric(self, c: char) -> bool {
        (self == Letters::Unicode || c.is_ascii()) && c.is_alphanumeric()
    }
}
