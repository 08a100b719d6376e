//! The client addresses that a rule applies to.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use anyhow::{Context, Result, bail, ensure};

/// The address field of a rule.
#[derive(Clone, Copy, Debug)]
pub(super) enum Network {
    All,
    Localhost,
    /// The mask is aligned like the result of [`bits`].
    Masked {
        address: IpAddr,
        mask: u128,
    },
}

impl Network {
    /// Parses an address. `next_field` is asked for the netmask of one that has no prefix length.
    pub fn parse(text: &str, next_field: impl FnOnce() -> Result<String>) -> Result<Network> {
        let (address, prefix) = text.split_once('/').map_or((text, None), |(address, prefix)| (address, Some(prefix)));
        let address = match (text, address.parse::<IpAddr>()) {
            ("all", _) => return Ok(Network::All),
            ("localhost", _) => return Ok(Network::Localhost),
            (_, Ok(address)) => address,
            (_, Err(_)) => bail!(
                "invalid address {text:?}: use all, localhost or a network such as 10.0.0.0/8; other host names, samehost \
                 and samenet are not supported"
            ),
        };

        let width: u32 = if address.is_ipv4() { 32 } else { 128 };
        let mask = if let Some(prefix) = prefix {
            let length = prefix.parse::<u32>().ok().filter(|length| *length <= width);
            let length = length.with_context(|| format!("invalid CIDR mask in {text:?}: expected 0 to {width}"))?;
            u128::MAX.checked_shl(128 - length).unwrap_or(0)
        } else {
            let field = next_field()?;
            let invalid = || format!("invalid netmask {field:?}: for a single address, write {text}/{width}");
            let mask = field.parse::<IpAddr>().ok().with_context(invalid)?;
            ensure!(mask.is_ipv4() == address.is_ipv4(), "address {text} and netmask {mask} differ in IP version");
            bits(mask)
        };
        Ok(Network::Masked { address, mask })
    }

    pub fn netmask(self) -> Option<IpAddr> {
        match self {
            Network::Masked { address: IpAddr::V4(_), mask } => Some(Ipv4Addr::from_bits((mask >> 96) as u32).into()),
            Network::Masked { mask, .. } => Some(Ipv6Addr::from_bits(mask).into()),
            Network::All | Network::Localhost => None,
        }
    }

    pub fn contains(self, client: IpAddr) -> bool {
        let client = client.to_canonical();
        match self {
            Network::All => true,
            Network::Localhost => client == Ipv4Addr::LOCALHOST || client == Ipv6Addr::LOCALHOST,
            Network::Masked { address, mask } => {
                client.is_ipv4() == address.is_ipv4() && (bits(client) ^ bits(address)) & mask == 0
            }
        }
    }
}

/// An address's bits, starting at the most significant one.
fn bits(address: IpAddr) -> u128 {
    match address {
        IpAddr::V4(address) => u128::from(address.to_bits()) << 96,
        IpAddr::V6(address) => address.to_bits(),
    }
}
