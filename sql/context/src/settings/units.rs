//! Amounts of time and of memory: read with any unit, shown in the largest that fits.

/// Names with their sizes in the smallest, the largest first.
type Scale = &'static [(&'static str, f64)];

const TIME: Scale = &[("d", 864e8), ("h", 36e8), ("min", 6e7), ("s", 1e6), ("ms", 1e3), ("us", 1.0)];
const MEMORY: Scale =
    &[("TB", 1_099_511_627_776.0), ("GB", 1_073_741_824.0), ("MB", 1_048_576.0), ("kB", 1024.0), ("B", 1.0)];

/// What the bare numbers of a setting count.
#[derive(Clone, Copy)]
pub(super) struct Unit {
    scale: Scale,
    size: f64,
}

impl Unit {
    /// By its name in `pg_settings`.
    pub fn named(name: &str) -> Option<Unit> {
        if name == "8kB" {
            return Some(Unit { scale: MEMORY, size: 8192.0 });
        }
        [TIME, MEMORY].into_iter().find_map(|scale| Some(Unit { scale, size: size_of_unit(scale, name)? }))
    }

    /// How many of it `250`, `1.5s` or `10 MB` are. Fails with a hint, where the unit is at fault.
    pub fn read(self, text: &str) -> Result<f64, Option<String>> {
        let text = text.trim();
        let (number, unit) = text.split_at(text.trim_end_matches(|c: char| c.is_ascii_alphabetic()).len());
        let number = number.trim_end().parse::<f64>().map_err(|_| None)?;
        let size = if unit.is_empty() { Some(self.size) } else { size_of_unit(self.scale, unit) };
        size.map(|size| number * size / self.size).ok_or_else(|| Some(self.hint()))
    }

    /// So many of it in the largest unit of which they are a whole number.
    pub fn largest(self, number: f64) -> (f64, &'static str) {
        let converted = self.scale.iter().map(|(name, size)| (number * self.size / size, *name));
        let (last, mut all) = (converted.clone().next_back(), converted);
        all.find(|(number, _)| number.fract() == 0.0).or(last).unwrap_or((number, ""))
    }

    fn hint(self) -> String {
        let mut names: Vec<String> = self.scale.iter().rev().map(|(name, _)| format!("\"{name}\"")).collect();
        let last = names.pop().unwrap_or_default();
        format!("Valid units for this parameter are {}, and {last}.", names.join(", "))
    }
}

fn size_of_unit(scale: Scale, name: &str) -> Option<f64> {
    scale.iter().find(|(known, _)| *known == name).map(|(_, size)| *size)
}
