//! An index of objects by parent and name.

use imbl::OrdMap;
use sql_context::names::{is_named, truncated};

/// The names within each schema, or within each database.
#[derive(Clone, Debug)]
pub(super) struct Names<T>(OrdMap<u32, OrdMap<String, T>>);

impl<T> Default for Names<T> {
    fn default() -> Self {
        Names(OrdMap::new())
    }
}

impl<T: Copy + PartialEq> Names<T> {
    /// The object with exactly this name.
    pub fn get(&self, parent: u32, name: &str) -> Option<T> {
        self.0.get(&parent)?.get(name).copied()
    }

    /// Like [`Names::get`], but also matches after truncation. Earlier releases stored long names whole, and a name from
    /// a string literal has not been truncated yet.
    pub fn find(&self, parent: u32, name: &str) -> Option<T> {
        let names = self.0.get(&parent)?;
        let find =
            |name: &str| names.get_next(name).filter(|(stored, _)| is_named(stored, name)).map(|(_, object)| *object);
        find(name).or_else(|| Some(truncated(name)).filter(|short| short.len() < name.len()).and_then(find))
    }

    /// The names within a parent, in order.
    pub fn within(&self, parent: u32) -> impl Iterator<Item = (&str, T)> {
        self.0.get(&parent).into_iter().flatten().map(|(name, object)| (name.as_str(), *object))
    }

    pub fn insert(&mut self, parent: u32, name: &str, object: T) {
        self.0.entry(parent).or_default().insert(name.to_owned(), object);
    }

    /// Removes a name, unless another object has taken it.
    pub fn remove(&mut self, parent: u32, name: &str, object: T) {
        let Some(names) = self.0.get_mut(&parent).filter(|names| names.get(name) == Some(&object)) else { return };
        names.remove(name);
        if names.is_empty() {
            self.0.remove(&parent);
        }
    }
}
