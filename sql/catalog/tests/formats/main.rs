//! Golden JSON of catalog descriptors. Private types have a `formats` module beside them.

mod definitions;
mod objects;
mod released;
mod tables;

use sql_catalog::{Acl, AclItem, Privileges};

fn acl_item() -> AclItem {
    AclItem {
        grantee: 20,
        grantor: 10,
        privileges: Privileges::SELECT | Privileges::UPDATE,
        grantable: Privileges::SELECT,
    }
}

fn acl() -> Acl {
    Acl(Some(vec![acl_item()]))
}

fn zone() -> kv_types::zone::ZoneOptions {
    [("num_replicas".into(), "5".into())].into()
}
