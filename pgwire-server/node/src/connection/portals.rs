//! The portals of a connection, by name. Nearly all are the unnamed one, which is kept apart.

use std::collections::BTreeMap;

pub(super) struct Portals<P> {
    unnamed: Option<P>,
    named: BTreeMap<String, P>,
}

impl<P> Portals<P> {
    pub fn new() -> Self {
        Portals { unnamed: None, named: BTreeMap::new() }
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

    pub fn remove_unnamed_if(&mut self, is_over: impl Fn(&P) -> bool) {
        self.unnamed.take_if(|portal| is_over(portal));
    }

    pub fn retain_named(&mut self, is_open: impl Fn(&str) -> bool) {
        self.named.retain(|name, _| is_open(name));
    }

    pub fn clear(&mut self) {
        self.unnamed = None;
        self.named.clear();
    }

    pub fn unnamed_mut(&mut self) -> Option<&mut P> {
        self.unnamed.as_mut()
    }

    pub fn names_where(&self, is_wanted: impl Fn(&P) -> bool) -> Vec<String> {
        self.named.iter().filter(|(_, portal)| is_wanted(portal)).map(|(name, _)| name.clone()).collect()
    }
}
