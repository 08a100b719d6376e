//! The limits of roles, and the size of the definitions that count against them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use sql_context::settings::definition;
use sql_context::share::{Limit, SHARED_WITH, Share, Shares, UNLIMITED, is_role_limit};
use sql_error::SqlError;

use super::Catalog;
use crate::sizes::Holder;
use crate::{RoleDescriptor, SUPERUSER_OID};

/// All ordinary roles together can grow the catalog to this multiple of the default for one.
const CATALOG_SHARES: usize = 2;
/// Roles that own at most this fraction of that can grow it by another quarter.
const SMALL_FRACTION: usize = 64;

impl RoleDescriptor {
    /// The names and values of the limits that are set for it.
    pub fn limits(&self) -> impl Iterator<Item = (&str, &str)> {
        let own = self.settings.iter().filter(|(database, name, _)| *database == 0 && is_role_limit(name));
        own.map(|(_, name, value)| (name.as_str(), value.as_str()))
    }

    /// The name of the role whose share it uses.
    pub fn shared_with(&self) -> Option<&str> {
        self.stored_limit(SHARED_WITH).filter(|name| !name.is_empty())
    }

    fn stored_limit(&self, name: &str) -> Option<&str> {
        self.limits().find(|(own, _)| *own == name).map(|(_, value)| value)
    }
}

impl Catalog {
    /// The role whose limits apply to a role: itself, the one that it shares them with, or the first superuser.
    pub fn payer_of(&self, role: u32) -> Option<&Arc<RoleDescriptor>> {
        let role = self.role(role)?;
        if role.is_superuser {
            return self.role(SUPERUSER_OID);
        }
        let other = role.shared_with().and_then(|name| self.role_named(name).ok());
        Some(other.filter(|other| !other.is_superuser).unwrap_or(role))
    }

    /// The value of one of a [payer's](Catalog::payer_of) limits.
    pub fn limit_of(&self, payer: &RoleDescriptor, limit: Limit, shares: &Shares) -> usize {
        if payer.is_superuser && limit != Limit::Weight {
            return UNLIMITED;
        }

        let of_all = self.settings_of_all_roles().iter().find(|(name, _)| name == limit.name());
        let stored = payer.stored_limit(limit.name()).or(of_all.map(|(_, value)| value.as_str()));
        let number = stored.and_then(|text| {
            let setting = definition(limit.name())?;
            setting.in_base_unit(&setting.checked(text).ok()?).parse::<usize>().ok()
        });
        number.map_or_else(|| shares.default_of(limit), |number| limit.value_of_setting(number))
    }

    /// The share that a role's work is charged to. An unknown role has the default limits. REQUIRES: a committed catalog.
    pub fn share_of(&self, role: u32, shares: &Shares) -> Arc<Share> {
        let payer = self.payer_of(role).map(|payer| payer.user());
        let share = shares.open(&payer.unwrap_or_else(|| RoleDescriptor::new(role, &self.role_name(role)).user()));
        self.update_share(&share, shares);
        share
    }

    /// Gives a share its limits. The sessions of a dropped role keep theirs. REQUIRES: a committed catalog.
    pub fn update_share(&self, share: &Share, shares: &Shares) {
        if let Some(payer) = self.payer_of(share.role) {
            share.update(self.version, &payer.name, |limit| self.limit_of(payer, limit, shares));
        }
    }

    /// The size of all descriptors.
    pub fn definition_bytes(&self) -> usize {
        self.sizes.total_bytes
    }

    /// The same for each payer.
    pub fn definition_bytes_by_payer(&self) -> BTreeMap<u32, usize> {
        let mut sums = BTreeMap::new();
        for (holder, bytes) in &self.sizes.by_holder {
            *sums.entry(self.payer_for(*holder)).or_insert(0) += *bytes;
        }
        sums
    }

    /// The payer and the size of one descriptor.
    pub(crate) fn charge_for(&self, id: u32) -> Option<(u32, usize)> {
        self.sizes.by_object.get(&id).map(|size| (self.payer_for(size.holder), size.bytes))
    }

    fn payer_for(&self, holder: Holder) -> u32 {
        let owner = match holder {
            Holder::Role(id) => Some(id),
            Holder::DatabaseOwner { schema_id } => {
                let database = self.schema_by_id(schema_id).and_then(|schema| self.database_by_id(schema.database_id));
                database.map(|database| database.owner)
            }
        };
        owner.and_then(|owner| self.payer_of(owner)).map_or(SUPERUSER_OID, |payer| payer.id)
    }

    /// Refuses another version of a payer's objects while this node holds too many old ones.
    pub(crate) fn check_old_versions(&self, payer: u32, shares: &Shares) -> Result<(), SqlError> {
        // Other roles' sessions keep them too, so a low limit does not apply.
        let allowance = shares.default_of(Limit::Definitions);
        let resident = self.sizes.resident.lock();
        let Some(payer) = self.role(payer).filter(|_| resident.total_bytes > allowance) else { return Ok(()) };

        let own = resident.by_holder.iter().filter(|(holder, _)| self.payer_for(**holder) == payer.id);
        let resident_bytes: usize = own.map(|(_, bytes)| *bytes).sum();
        drop(resident);

        // A session that has written all of them keeps a second copy for a while.
        let current_bytes = self.definition_bytes_by_payer().get(&payer.id).copied().unwrap_or(0);
        if resident_bytes <= 2 * current_bytes + allowance {
            return Ok(());
        }
        Err(Limit::Definitions
            .refusal(&payer.name, allowance)
            .detail("Sessions of this node still hold that much in old versions of its definitions.")
            .hint("End old transactions and idle sessions."))
    }

    /// Checks the objects that the role `author` has added, grown or given away since `before`. Its other sessions have
    /// `pending_bytes` of definitions that this catalog lacks.
    ///
    /// # Errors
    /// 53400.
    pub fn check_definition_limits(
        &self,
        before: &Catalog,
        ids: impl IntoIterator<Item = u32>,
        author: u32,
        pending_bytes: usize,
        shares: &Shares,
    ) -> Result<(), SqlError> {
        let Some(author) = self.payer_of(author).filter(|author| !author.is_superuser) else { return Ok(()) };

        // Superusers have no limit, so the author answers for what it makes of their objects.
        let mut pending_bytes = pending_bytes;
        let mut payers = BTreeSet::new();
        for id in ids {
            let Some((payer, bytes)) = self.charge_for(id) else { continue };
            if before.charge_for(id).is_none_or(|(old_payer, old_bytes)| old_payer != payer || old_bytes < bytes) {
                payers.insert(if payer == SUPERUSER_OID { author.id } else { payer });
                pending_bytes += if payer == SUPERUSER_OID { bytes } else { 0 };
            }
        }

        let catalog_max = shares.default_of(Limit::Definitions) * CATALOG_SHARES;
        for payer in payers.into_iter().filter_map(|id| self.role(id)) {
            let limit = self.limit_of(payer, Limit::Definitions, shares);
            if self.definition_bytes() + pending_bytes <= limit.min(catalog_max) {
                continue;
            }

            let used = self.definition_bytes_by_payer().get(&payer.id).copied().unwrap_or(0) + pending_bytes;
            if used > limit {
                return Err(Limit::Definitions.refusal(&payer.name, limit));
            }

            let reserve = if used <= catalog_max / SMALL_FRACTION { catalog_max / 4 } else { 0 };
            if self.definition_bytes() > catalog_max + reserve
                && payer.stored_limit(Limit::Definitions.name()).is_none()
            {
                let detail = "For a role without its own setting, this limit applies to the whole catalog.";
                return Err(Limit::Definitions.refusal(&payer.name, catalog_max).detail(detail));
            }
        }
        Ok(())
    }
}
