//! ALTER LARGE OBJECT, and the OIDs by which statements name large objects.

use sql_error::{SqlError, code};

use super::{Grammar, Result};
use crate::ObjectStatement;

impl Grammar<'_, '_> {
    /// `LARGE OBJECT oid OWNER TO role`.
    pub(super) fn alter_large_object(&mut self) -> Result<ObjectStatement> {
        self.expect("large object")?;
        let id = self.large_object_id()?;
        self.expect("owner to")?;
        Ok(ObjectStatement::SetLargeObjectOwner { id, owner: self.role_name()? })
    }

    pub(super) fn large_object_id(&mut self) -> Result<u32> {
        let number = self.integer()?;
        u32::try_from(number).map_err(|_| {
            SqlError::new(code::NUMERIC_VALUE_OUT_OF_RANGE, format!("value \"{number}\" is out of range for type oid"))
        })
    }
}
