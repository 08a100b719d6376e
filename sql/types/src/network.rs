//! inet and cidr: an IP address with the length of its network's prefix.
//!
//! ```text
//!   192.168.1.5/24      prefix 192.168.1      host part 5; a cidr has none
//! ```
//!
//! Invariant: `prefix_fits_address` (the prefix is no longer than the address, and a cidr has only zeros behind it).
//!
//! Sources: PostgreSQL 15 manual, 8.9 (network address types); RFC 5952 for the text of IPv6.

mod text;

use std::cmp::Ordering;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use sql_error::SqlError;

use super::PgType;
use super::input::invalid;

/// The numbers of the two families in the binary form.
const FAMILY_V4: u8 = 2;
const FAMILY_V6: u8 = 3;

/// A value of inet or of cidr.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Network {
    address: IpAddr,
    prefix_bits: u8,
    is_cidr: bool,
}

impl Network {
    /// The address, with its host part.
    pub const fn address(self) -> IpAddr {
        self.address
    }

    /// The length of the prefix: at most [`Network::address_bits`].
    pub const fn prefix_bits(self) -> u8 {
        self.prefix_bits
    }

    /// 32 or 128.
    pub const fn address_bits(self) -> u8 {
        if self.address.is_ipv4() { 32 } else { 128 }
    }

    /// inet or cidr.
    pub const fn ty(self) -> PgType {
        if self.is_cidr { PgType::Cidr } else { PgType::Inet }
    }

    /// The address as a number.
    pub fn number(self) -> u128 {
        match self.address {
            IpAddr::V4(address) => address.to_bits().into(),
            IpAddr::V6(address) => address.to_bits(),
        }
    }

    /// Ones where the host part is.
    pub fn host_mask(self) -> u128 {
        u128::MAX.checked_shr(u32::from(128 - self.address_bits() + self.prefix_bits)).unwrap_or(0)
    }

    /// The inet of the same family and prefix length whose address is the low bits of a number.
    pub fn with_number(self, number: u128) -> Network {
        let address = match self.address {
            IpAddr::V4(_) => Ipv4Addr::from_bits(number as u32).into(),
            IpAddr::V6(_) => Ipv6Addr::from_bits(number).into(),
        };
        Network { address, is_cidr: false, ..self }
    }

    /// The inet of the same address with a prefix of this length, or of the whole address if that is shorter.
    pub fn with_prefix(self, bits: u8) -> Network {
        Network { prefix_bits: bits.min(self.address_bits()), is_cidr: false, ..self }
    }

    /// As a value of inet, or of cidr, which drops the host part.
    pub fn cast(self, ty: PgType) -> Network {
        match ty {
            PgType::Cidr => Network { is_cidr: true, ..self.with_number(self.number() & !self.host_mask()) },
            _ => Network { is_cidr: false, ..self },
        }
    }

    /// Whether the other's network lies within this one's, or is the same.
    pub fn contains(self, other: Network) -> bool {
        self.address_bits() == other.address_bits()
            && self.prefix_bits <= other.prefix_bits
            && (self.number() ^ other.number()) & !self.host_mask() == 0
    }

    /// IPv4 first; then by network, a network before those within it; then by the host part.
    pub fn compare(self, other: Network) -> Ordering {
        let rank = |one: Network| (one.cast(PgType::Cidr).address, one.prefix_bits, one.address);
        rank(self).cmp(&rank(other))
    }

    /// Bytes in the order of [`Network::compare`], which are part of the format on disk: family, network, prefix length, address.
    pub fn to_key(self) -> Vec<u8> {
        [&[self.family()][..], &self.cast(PgType::Cidr).octets(), &[self.prefix_bits], &self.octets()].concat()
    }

    /// The value of this type that has this key.
    pub fn from_key(key: &[u8], ty: PgType) -> Option<Network> {
        let (prefix_bits, octets) = key.get(key.len() / 2..)?.split_first()?;
        Network::checked(address_of(octets)?, *prefix_bits, ty)
    }

    /// The binary form, on the wire and on disk: family, prefix length, whether it is a cidr, the number of octets, those.
    pub fn to_bytes(self) -> Vec<u8> {
        let head = [self.family(), self.prefix_bits, u8::from(self.is_cidr), self.address_bits() / 8];
        [&head[..], &self.octets()].concat()
    }

    /// Reads the binary form.
    ///
    /// # Errors
    /// 22P03 when it is no value of the type.
    pub fn from_bytes(bytes: &[u8], ty: PgType) -> Result<Network, SqlError> {
        let read = || {
            let ([family, prefix_bits, _, length], octets) = bytes.split_first_chunk()?;
            let network = Network::checked(address_of(octets)?, *prefix_bits, ty)?;
            (network.family() == *family && octets.len() == usize::from(*length)).then_some(network)
        };
        read().ok_or_else(|| invalid(format!("invalid external \"{ty}\" value")))
    }

    /// None if it would break `prefix_fits_address`.
    fn checked(address: IpAddr, prefix_bits: u8, ty: PgType) -> Option<Network> {
        let network = Network { address, prefix_bits, is_cidr: ty == PgType::Cidr };
        (prefix_bits <= network.address_bits() && network.cast(ty) == network).then_some(network)
    }

    fn family(self) -> u8 {
        if self.address.is_ipv4() { FAMILY_V4 } else { FAMILY_V6 }
    }

    fn octets(self) -> Vec<u8> {
        match self.address {
            IpAddr::V4(address) => address.octets().into(),
            IpAddr::V6(address) => address.octets().into(),
        }
    }
}

fn address_of(octets: &[u8]) -> Option<IpAddr> {
    <[u8; 4]>::try_from(octets).map(IpAddr::from).or_else(|_| <[u8; 16]>::try_from(octets).map(IpAddr::from)).ok()
}
