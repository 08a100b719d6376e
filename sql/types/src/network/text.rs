//! The text of inet and cidr. Octets at the end of an IPv4 address may be left out: `10.1/16`.

use std::fmt;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use sql_error::{SqlError, checkpoint};

use super::Network;
use crate::PgType;
use crate::input::invalid_syntax;

impl Network {
    /// Reads an inet or a cidr.
    ///
    /// # Errors
    /// 22P02 for other text, and for a cidr with a host part.
    pub fn parse(text: &str, ty: PgType) -> Result<Network, SqlError> {
        let (address, prefix) = text.split_once('/').map_or((text, None), |(address, bits)| (address, Some(bits)));
        let read = if text.contains(':') { read_v6(address, prefix) } else { read_v4(address, prefix, ty) };
        let (address, prefix_bits) = read.ok_or_else(|| invalid_syntax(ty.typname(), text))?;
        Network::checked(address, prefix_bits, ty).ok_or_else(|| {
            SqlError::new("22P02", format!("invalid cidr value: \"{text}\""))
                .detail("Value has bits set to right of mask.")
        })
    }

    /// The address alone.
    pub fn host(self) -> String {
        match self.address {
            // The old form of an IPv4 address within IPv6, which the standard library no longer writes.
            IpAddr::V6(address) if matches!(address.segments(), [0, 0, 0, 0, 0, 0, 1..=u16::MAX, _]) => {
                format!("::{}", Ipv4Addr::from_bits(address.to_bits() as u32))
            }
            address => address.to_string(),
        }
    }

    /// The address and the length of the prefix, even where that is all of it: what a cast to text gives.
    pub fn in_full(self) -> String {
        format!("{}/{}", self.host(), self.prefix_bits)
    }

    /// Of a cidr, only the octets or words that the prefix reaches.
    pub fn abbreviated(self) -> String {
        let prefix = match self.address {
            _ if !self.is_cidr => return self.to_string(),
            IpAddr::V4(address) => {
                let count = usize::from(self.prefix_bits.div_ceil(8).max(1));
                address.octets().map(|octet| octet.to_string())[..count].join(".")
            }
            IpAddr::V6(address) => abbreviated_v6(address, self.prefix_bits),
        };
        format!("{prefix}/{}", self.prefix_bits)
    }
}

impl fmt::Display for Network {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let is_host = !self.is_cidr && self.prefix_bits == self.address_bits();
        f.write_str(&if is_host { self.host() } else { self.in_full() })
    }
}

fn decimal(digits: &str) -> Option<u8> {
    checkpoint::step();
    digits.parse().ok().filter(|_| !digits.starts_with('+'))
}

fn read_v4(address: &str, prefix: Option<&str>, ty: PgType) -> Option<(IpAddr, u8)> {
    let dotted = |text: &str| text.split('.').map(decimal).collect::<Option<Vec<u8>>>();
    let given = match address.strip_prefix("0x").or(address.strip_prefix("0X")) {
        _ if ty == PgType::Inet => dotted(address.strip_suffix('.').unwrap_or(address))?,
        Some(digits) => {
            let digits = digits.chars().map(|digit| Some(digit.to_digit(16)? as u8)).collect::<Option<Vec<_>>>()?;
            digits.chunks(2).map(|pair| pair[0] << 4 | pair.get(1).unwrap_or(&0)).collect()
        }
        None => dotted(address)?,
    };
    let mut octets = [0; 4];
    octets.get_mut(..given.len()).filter(|_| !given.is_empty())?.copy_from_slice(&given);
    let given_bits = given.len() as u8 * 8;
    let bits = match (prefix, &given[..]) {
        (Some(digits), _) => decimal(digits).filter(|bits| *bits <= 32)?,
        _ if ty == PgType::Inet => 32,
        // Without a length, a network is of the class that its first octet tells.
        (None, [224]) => 4,
        (None, [240..=255, ..]) => 32,
        (None, [192..=223, ..]) => given_bits.max(24),
        (None, [128..=191, ..]) => given_bits.max(16),
        (None, _) => given_bits,
    };
    (ty == PgType::Cidr || bits / 8 <= given_bits / 8).then_some((octets.into(), bits))
}

fn read_v6(address: &str, prefix: Option<&str>) -> Option<(IpAddr, u8)> {
    let bits = match prefix {
        Some(digits) => decimal(digits).filter(|bits| *bits <= 128 && bits.to_string() == digits)?,
        None => 128,
    };
    let missing = match address.matches('.').count() {
        1 => ".0.0",
        2 => ".0",
        _ => "",
    };
    Some((IpAddr::V6([address, missing].concat().parse().ok()?), bits))
}

/// As PostgreSQL abbreviates, which is not always text that can be read back.
fn abbreviated_v6(address: Ipv6Addr, bits: u8) -> String {
    if bits == 0 {
        return "::".to_owned();
    }
    let all = address.segments();
    let words = &all[..usize::from(bits.div_ceil(16).max(2))];
    let (mut zeros, mut run) = (0..0, 0..0);
    for (place, word) in words.iter().enumerate() {
        if *word == 0 {
            run = if run.is_empty() { place..place + 1 } else { run.start..run.end + 1 };
        }
        if (*word != 0 || place + 1 == words.len()) && run.len() > zeros.len() {
            zeros = std::mem::take(&mut run);
        }
    }
    let ends_in_v4 = zeros.start == 0
        && match zeros.end {
            5 => all[5] == 0xffff,
            6 => true,
            7 => all[7] > 0xff && all[7] & 0xff != 1,
            _ => false,
        };
    let mut out = String::new();
    for (place, word) in words.iter().enumerate() {
        let [high, low] = word.to_be_bytes();
        out += &match place {
            _ if zeros.contains(&place) => {
                ":".repeat(usize::from(place == zeros.start) + usize::from(place + 1 == words.len()))
            }
            6 if ends_in_v4 => format!(":{high}.{low}"),
            7 if ends_in_v4 && bits > 120 => format!(".{high}.{low}"),
            7 if ends_in_v4 => format!(".{high}"),
            0 => format!("{word:x}"),
            _ => format!(":{word:x}"),
        };
    }
    out
}
