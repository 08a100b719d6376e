//! Connects the variants of [`Descriptor`] to the object model, and encodes them.

use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::{
    CastDescriptor, CatalogObject, DatabaseDescriptor, Descriptor, EventTriggerDescriptor, ExtensionDescriptor,
    OperatorGroup, PublicationDescriptor, RoleDescriptor, RoutineDescriptor, SchemaDescriptor, SchemaObject,
    SequenceDescriptor, SubscriptionDescriptor, TableDescriptor, TypeDescriptor,
};

/// The type in one variant of [`Descriptor`].
pub trait Variant: CatalogObject + 'static {
    /// The name of the variant.
    const NAME: &'static str;

    /// The object in a descriptor, if it has this type.
    fn of(descriptor: &Descriptor) -> Option<&Self>;
}

macro_rules! variants {
    ($($variant:ident($ty:ty)),* $(,)?) => {
        impl Descriptor {
            pub(super) fn object(&self) -> &dyn CatalogObject {
                match self {
                    $(Descriptor::$variant(object) => { let object: &$ty = object; object })*
                }
            }

            pub(super) fn object_mut(&mut self) -> &mut dyn CatalogObject {
                match self {
                    $(Descriptor::$variant(object) => { let object: &mut $ty = object; object })*
                }
            }

            /// Its [`Variant::NAME`].
            pub(crate) fn variant(&self) -> &'static str {
                match self {
                    $(Descriptor::$variant(_) => <$ty>::NAME,)*
                }
            }
        }

        $(impl Variant for $ty {
            const NAME: &'static str = stringify!($variant);

            fn of(descriptor: &Descriptor) -> Option<&Self> {
                let Descriptor::$variant(object) = descriptor else { return None };
                let object: &$ty = object;
                Some(object)
            }
        })*
    };
}

variants! {
    Database(DatabaseDescriptor),
    Schema(SchemaDescriptor),
    Table(TableDescriptor),
    Sequence(SequenceDescriptor),
    Type(TypeDescriptor),
    Object(SchemaObject),
    Role(RoleDescriptor),
    Routine(RoutineDescriptor),
    Extension(ExtensionDescriptor),
    Cast(CastDescriptor),
    EventTrigger(EventTriggerDescriptor),
    OperatorGroup(OperatorGroup),
    Publication(PublicationDescriptor),
    Subscription(SubscriptionDescriptor),
}

impl Serialize for Descriptor {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self {
            Descriptor::Cast(cast) => Descriptor::serialize(&Descriptor::Routine(cast.encode()), serializer),
            other => Descriptor::serialize(other, serializer),
        }
    }
}

impl<'de> Deserialize<'de> for Descriptor {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let stored = Descriptor::deserialize(deserializer)?;
        Ok(RoutineDescriptor::of(&stored).and_then(CastDescriptor::decode).map_or(stored, Descriptor::Cast))
    }
}
