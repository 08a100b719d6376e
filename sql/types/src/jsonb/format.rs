//! jsonb's text format, with one space after `:` and `,`.

use std::fmt;

use sql_error::stack::level;

use super::{JsonKind, Jsonb, JsonbRef};
use crate::json::write_string;

impl JsonbRef<'_> {
    /// Its text format.
    pub fn to_text(self) -> String {
        let mut out = String::new();
        self.write(&mut out);
        out
    }

    /// Appends its text format.
    pub fn write(self, out: &mut String) {
        out.reserve(self.0.len());
        match self.kind() {
            JsonKind::Null => out.push_str("null"),
            JsonKind::Bool => out.push_str(if self.as_bool() == Some(true) { "true" } else { "false" }),
            JsonKind::Number => out.push_str(self.text()),
            JsonKind::String => write_string(self.text(), out),
            kind @ (JsonKind::Array | JsonKind::Object) => level(|| {
                let is_object = kind == JsonKind::Object;
                out.push(if is_object { '{' } else { '[' });
                for (index, part) in self.parts(kind).iter().enumerate() {
                    if index > 0 {
                        out.push_str(if is_object && index % 2 == 1 { ": " } else { ", " });
                    }
                    part.write(out);
                }
                out.push(if is_object { '}' } else { ']' });
            }),
        }
    }
}

impl fmt::Debug for Jsonb {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(&self.root().to_text(), f)
    }
}
