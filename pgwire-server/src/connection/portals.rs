//! The portals of a connection, by name. Nearly all are the unnamed one, which is kept apart.

use std::collections::HashMap;

pub(super) struct Portals<P> {
    unnamed: Option<P>,
    named: HashMap<String, P>,
}

impl<P> Portals<P> {
    pub fn new() -> Self {
        Portals { unnamed: None, named: HashMap::new() }
    }

    pub fn is_empty(&self) -> bool {
        self.unnamed.is_none() && self.named.is_empty()
    }

    pub fn get(&self, name: &str) -> Option<&P> {
        if name.is_empty() { self.unnamed.as_ref() } else { self.named.get(name) }
    }

    pub fn insert(&mut self, name: String, portal: P) {
        if name.is_empty() { self.unnamed = Some(portal) } else { _ = self.named.insert(name, portal) }
    }

    pub fn remove(&mut self, name: &str) -> Option<P> {
        if name.is_empty() { self.unnamed.take() } else { self.named.remove(name) }
    }

    pub fn remove_if(&mut self, is_over: impl Fn(&P) -> bool) {
        self.unnamed.take_if(|portal| is_over(portal));
        self.named.retain(|_, portal| !is_over(portal));
    }

    pub fn clear(&mut self) {
        self.unnamed = None;
        self.named.clear();
    }

    pub fn values_mut(&mut self) -> impl Iterator<Item = &mut P> {
        self.unnamed.iter_mut().chain(self.named.values_mut())
    }
}
