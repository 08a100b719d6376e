//! The visitor over the OIDs in a descriptor. Dependencies, RESTORE and template copies are derived from it.

use sql_types::PgType;

/// The meaning of an OID where it is stored.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum IdKind {
    /// The OID of the descriptor, or of one of its parts.
    Own,
    /// A reference to an object.
    Reference,
    /// A reference to this type. For an array of a user-defined type, the OID is that of the element.
    Type(PgType),
    /// A reference to a role.
    Role,
    /// A value of `regclass` or another OID alias type.
    Value,
}

/// Is called with each OID, and may replace it.
pub type Visitor<'a> = dyn FnMut(IdKind, &mut u32) + 'a;

/// A structure that contains OIDs. `u32` does not implement it, since column IDs and counts have that type too.
pub trait VisitIds {
    /// Visits all OIDs.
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
