//! The operator classes that extensions add to the session's database.

use super::Context;
use crate::ExtensionDescriptor;
use crate::operator_class::OperatorClass;

impl Context {
    /// The installed extension that provides an operator class.
    pub fn extension_of_class(&self, class: &OperatorClass) -> Option<&ExtensionDescriptor> {
        self.catalog.extension(self.session.database_id, class.extension?).map(|found| &**found)
    }

    /// The operator classes of the installed extensions.
    pub fn extension_classes(&self) -> impl Iterator<Item = (&'static OperatorClass, &ExtensionDescriptor)> {
        OperatorClass::all().filter_map(|class| Some((class, self.extension_of_class(class)?)))
    }

    /// The name of an operator class, with its schema where the search path needs that.
    pub fn class_display_name(&self, class: &OperatorClass) -> String {
        let hidden =
            self.extension_of_class(class).filter(|extension| !self.searched_schemas().contains(&extension.schema_id));
        hidden.map_or_else(|| class.name.clone(), |extension| self.name_in_schema(extension.schema_id, &class.name))
    }
}
