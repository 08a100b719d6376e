//! Chooses where to stop a script. Point `n` lies after its first `n` steps.

use clock::Random;

use super::method::Method;

/// A point loses weight if fewer steps than this follow it.
const ENOUGH_LATER_STEPS: usize = 10;

/// The result of running a whole script on PostgreSQL.
pub(super) struct Survey {
    /// The points without an open transaction or a temporary object, in order, each with its number of objects.
    pub idle_points: Vec<(usize, usize)>,
    pub step_count: usize,
    /// The steps before the first that changes only one kind of server.
    pub shared_steps: usize,
}

impl Survey {
    pub fn is_empty(&self) -> bool {
        self.candidates().next().is_none()
    }

    /// The method's points in a random order that favors those with many objects.
    pub fn draw(&self, method: Method, random: &Random) -> Vec<usize> {
        let mut drawn: Vec<(f64, usize)> = Vec::new();
        for (point, objects) in self.candidates() {
            if method == Method::Postgres && point > self.shared_steps {
                break;
            }

            // Sorting by exponential variates draws without replacement, in proportion to the weights.
            let weight = (objects as f64).powi(3) * (self.step_count - point).min(ENOUGH_LATER_STEPS) as f64;
            let uniform = random.next_u64() as f64 / u64::MAX as f64;
            drawn.push((-uniform.ln() / weight, point));
        }

        drawn.sort_by(|left, right| left.0.total_cmp(&right.0));
        drawn.into_iter().map(|(_, point)| point).collect()
    }

    /// An earlier point, for the base of an incremental backup.
    pub fn draw_before(&self, point: usize, random: &Random) -> usize {
        let earlier = self.idle_points.iter().map(|(earlier, _)| *earlier).filter(|earlier| *earlier < point);
        earlier.min_by_key(|_| random.next_u64()).unwrap_or(0)
    }

    /// PostgreSQL cannot count the objects that only Meridian creates, so they count as one.
    fn candidates(&self) -> impl Iterator<Item = (usize, usize)> {
        let points = self.idle_points.iter().copied();
        points
            .map(move |(point, objects)| (point, objects + usize::from(point > self.shared_steps)))
            .filter(move |(point, objects)| *objects > 0 && *point < self.step_count)
    }
}
