//! The traversal of OIDs.

use std::collections::BTreeSet;

use sql_catalog::{Descriptor, FIRST_USER_ID, TypeDescriptor};

/// The meaning of an OID where it is stored.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum IdKind {
    /// The OID of the descriptor, or of one of its parts.
    Own,
    /// A reference to an object.
    Reference,
    /// A reference to a role.
    Role,
    /// A value of `regclass` or another OID alias type.
    Value,
}

pub(super) type Visitor<'a> = dyn FnMut(IdKind, &mut u32) + 'a;

/// A structure that contains OIDs. `u32` does not implement it, since column IDs and counts have that type too.
pub(super) trait VisitIds {
    fn visit_ids(&mut self, visit: &mut Visitor<'_>);
}

impl<T: VisitIds> VisitIds for Option<T> {
    fn visit_ids(&mut self, visit: &mut Visitor<'_>) {
        self.iter_mut().for_each(|item| item.visit_ids(visit));
    }
}

impl<T: VisitIds> VisitIds for Box<T> {
    fn visit_ids(&mut self, visit: &mut Visitor<'_>) {
        T::visit_ids(self, visit);
    }
}

impl<T: VisitIds> VisitIds for Vec<T> {
    fn visit_ids(&mut self, visit: &mut Visitor<'_>) {
        self.iter_mut().for_each(|item| item.visit_ids(visit));
    }
}

/// A field that consists of OIDs.
pub(super) trait Ids {
    fn ids(&mut self) -> &mut [u32];
}

impl Ids for u32 {
    fn ids(&mut self) -> &mut [u32] {
        std::slice::from_mut(self)
    }
}

impl<T: Ids> Ids for Option<T> {
    fn ids(&mut self) -> &mut [u32] {
        self.as_mut().map(T::ids).unwrap_or_default()
    }
}

impl Ids for Vec<u32> {
    fn ids(&mut self) -> &mut [u32] {
        self
    }
}

/// Implements [`VisitIds`] from three lists that must name all fields: OIDs, fields that contain some, and the rest.
/// rustc reports an unlisted field as "inaccessible".
macro_rules! visit_fields {
    ($($ty:ident { ids: [$($id:ident: $kind:ident),*], nested: [$($nested:ident),*], plain: [$($plain:ident),*] })*) => {$(
        impl VisitIds for $ty {
            fn visit_ids(&mut self, visit: &mut Visitor<'_>) {
                let $ty { $($id,)* $($nested,)* $($plain: _,)* } = self;
                $($id.ids().iter_mut().for_each(|id| visit(IdKind::$kind, id));)*
                $($nested.visit_ids(visit);)*
            }
        }
    )*};
}
pub(super) use visit_fields;

/// The OIDs that were allocated for a descriptor and its parts.
pub(crate) fn defined_ids(descriptor: &Descriptor) -> BTreeSet<u32> {
    let mut ids = BTreeSet::from([descriptor.id()]);
    let mut descriptor = descriptor.clone();
    match &mut descriptor {
        Descriptor::Table(table) => table.types.clear(),
        Descriptor::Type(ty) => ids.extend(ty.id..ty.id.saturating_add(TypeDescriptor::OIDS)),
        _ => {}
    }

    descriptor.visit_ids(&mut |kind, id| {
        if kind == IdKind::Own && *id >= FIRST_USER_ID {
            ids.insert(*id);
        }
    });
    ids
}
