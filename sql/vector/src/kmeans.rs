//! Clusters points by Lloyd's algorithm. Many clusters start from a recursive division, which also balances their sizes.

use rand::{Rng, SeedableRng};
use rand_xoshiro::Xoshiro256PlusPlus;

use crate::kernel::{Term, sum};

/// The most parts of one recursive division.
const BRANCHES_MAX: usize = 8;

/// Iterations within one division, and over all clusters at the end.
const ITERATIONS: usize = 6;
const FINAL_ITERATIONS: usize = 3;

/// Other tasks run after about this many components have been compared.
const WORK_PER_TURN: usize = 4 << 20;

/// A group of nearby points.
#[derive(Clone, Debug)]
pub struct Cluster {
    /// Their mean.
    pub centroid: Vec<f32>,
    /// Their positions in the input. Never empty.
    pub members: Vec<usize>,
}

/// Divides points into about `count` clusters; fewer if too few of them differ. REQUIRES: there is a point.
pub async fn kmeans(points: &[&[f32]], count: usize, seed: u64) -> Vec<Cluster> {
    let mut trainer = Trainer { points, random: Xoshiro256PlusPlus::seed_from_u64(seed), work: 0 };
    let all = Vec::from_iter(0..points.len());

    let mut centroids = Vec::new();
    let mut undivided = vec![(all.clone(), count)];
    while let Some((members, count)) = undivided.pop() {
        let seeds = trainer.seeds(&members, count.min(BRANCHES_MAX)).await;
        let parts = trainer.refine(&members, seeds, ITERATIONS).await;
        let is_last = count <= BRANCHES_MAX || parts.len() == 1;
        for part in parts {
            match (count * part.members.len() + members.len() / 2) / members.len() {
                share if share > 1 && !is_last => undivided.push((part.members, share)),
                _ => centroids.push(part.centroid),
            }
        }
    }
    trainer.refine(&all, centroids, if count <= BRANCHES_MAX { 1 } else { FINAL_ITERATIONS }).await
}

struct Trainer<'a> {
    points: &'a [&'a [f32]],
    random: Xoshiro256PlusPlus,
    /// Components compared since the last yield.
    work: usize,
}

impl Trainer<'_> {
    /// Draws distinct points, each with a chance that grows with its distance from the earlier ones (k-means++).
    async fn seeds(&mut self, members: &[usize], count: usize) -> Vec<Vec<f32>> {
        let mut seeds = vec![self.points[members[self.random.random_range(..members.len())]].to_vec()];
        let mut distances = vec![f64::INFINITY; members.len()];
        while seeds.len() < count {
            let last = &seeds[seeds.len() - 1];
            for (member, distance) in members.iter().zip(&mut distances) {
                *distance = distance.min(sum(Term::SquaredDifference, self.points[*member], last).into());
            }
            self.spend(members.len()).await;

            let mut left = self.random.random::<f64>() * distances.iter().sum::<f64>();
            let is_drawn = |distance: &f64| {
                left -= distance;
                left < 0.0
            };
            let Some(drawn) = distances.iter().position(is_drawn) else { break };
            seeds.push(self.points[members[drawn]].to_vec());
        }
        seeds
    }

    async fn refine(&mut self, members: &[usize], mut centroids: Vec<Vec<f32>>, iterations: usize) -> Vec<Cluster> {
        let mut groups = Vec::new();
        for _ in 0..iterations {
            groups = vec![Vec::new(); centroids.len()];
            for member in members {
                groups[nearest(&centroids, self.points[*member])].push(*member);
                self.spend(centroids.len()).await;
            }

            groups.retain(|group| !group.is_empty());
            centroids = groups.iter().map(|group| self.mean(group)).collect();
        }
        centroids.into_iter().zip(groups).map(|(centroid, members)| Cluster { centroid, members }).collect()
    }

    /// Sums in double precision, so that the mean of identical points is that very point.
    fn mean(&self, members: &[usize]) -> Vec<f32> {
        let mut sums = vec![0.0_f64; self.points[0].len()];
        for member in members {
            sums.iter_mut().zip(self.points[*member]).for_each(|(sum, x)| *sum += f64::from(*x));
        }
        sums.into_iter().map(|sum| (sum / members.len() as f64) as f32).collect()
    }

    async fn spend(&mut self, distances: usize) {
        self.work += distances * self.points[0].len();
        if self.work >= WORK_PER_TURN {
            self.work = 0;
            tokio::task::yield_now().await;
        }
    }
}

fn nearest(centroids: &[Vec<f32>], point: &[f32]) -> usize {
    let distances = centroids.iter().map(|centroid| sum(Term::SquaredDifference, centroid, point));
    distances.enumerate().min_by(|one, other| one.1.total_cmp(&other.1)).map_or(0, |(at, _)| at)
}
