use futures::executor::block_on;
use rand::{Rng, SeedableRng};
use rand_xoshiro::Xoshiro256PlusPlus;

use crate::code::{Estimator, encode};
use crate::kernel::{Term, products_of_singles, sum, sum_halves, sum_singles, sum_singles_of_pairs};
use crate::{Metric, Space, kmeans};

const TERMS: [Term; 3] = [Term::Product, Term::SquaredDifference, Term::AbsoluteDifference];

fn vectors(seed: u64, count: usize, dimensions: usize) -> Vec<Vec<f32>> {
    let mut random = Xoshiro256PlusPlus::seed_from_u64(seed);
    (0..count).map(|_| (0..dimensions).map(|_| random.random_range(-1.0..1.0)).collect()).collect()
}

#[test]
fn sums_agree_with_double_precision_at_every_length() {
    for dimensions in (1..100).chain([384, 1_001]) {
        let pair = vectors(dimensions as u64, 2, dimensions);
        let [left, right] = [0, 1].map(|at| Vec::from_iter(pair[at].iter().flat_map(|x| x.to_be_bytes())));
        for term in TERMS {
            let expected: f64 = pair[0].iter().zip(&pair[1]).map(|(x, y)| f64::from(term.of(*x, *y))).sum();
            let found = sum(term, &pair[0], &pair[1]);
            assert!((f64::from(found) - expected).abs() < 1e-3, "{term:?} of {dimensions}");

            let in_order = pair[0].iter().zip(&pair[1]).fold(0.0, |sum, (x, y)| sum + term.of(*x, *y));
            assert_eq!(sum_singles(term, &left, &right), in_order);
        }

        let products =
            [(&left, &right), (&left, &left), (&right, &right)].map(|(x, y)| sum_singles(Term::Product, x, y));
        assert_eq!(products_of_singles(&left, &right), products);
    }
}

#[test]
fn many_pairs_get_the_same_bits_as_each_alone() {
    for dimensions in [1, 31, 32, 33, 784] {
        let stored = |vector: &Vec<f32>| Vec::from_iter(vector.iter().flat_map(|x| x.to_be_bytes()));
        let all = Vec::from_iter(vectors(3, 20, dimensions).iter().map(stored));
        let pairs = Vec::from_iter(all.windows(2).map(|pair| [&pair[0][..], &pair[1]]));
        for term in TERMS {
            let alone = Vec::from_iter(pairs.iter().map(|[left, right]| sum_singles(term, left, right)));
            assert_eq!(sum_singles_of_pairs(term, &pairs), alone, "{term:?} of {dimensions}");
        }
    }
}

#[test]
fn every_finite_half_is_widened_exactly() {
    let one = 0x3c00_u16.to_be_bytes();
    for bits in (0..=u16::MAX).filter(|bits| bits & 0x7c00 != 0x7c00) {
        let (exponent, fraction) = (i32::from(bits >> 10 & 31), f32::from(bits & 0x3ff));
        let magnitude = (if exponent == 0 { 2.0 * fraction } else { 1024.0 + fraction }) * 2_f32.powi(exponent - 25);
        let expected = if bits >> 15 == 0 { magnitude } else { -magnitude };
        assert_eq!(sum_halves(Term::Product, &bits.to_be_bytes(), &one), expected);
    }
}

#[test]
fn the_rotation_keeps_distances_and_spreads_one_component() {
    for dimensions in [3, 64, 384, 784, 1_984] {
        let (space, pair) = (Space::new(Metric::Euclidean, dimensions, 7), vectors(1, 2, dimensions));
        let rotated = Metric::Euclidean.rank(&space.point(pair[0].clone()), &space.point(pair[1].clone()));
        assert!((rotated / Metric::Euclidean.rank(&pair[0], &pair[1]) - 1.0).abs() < 1e-4);

        for axis in [0, dimensions - 1] {
            let point = space.point((0..dimensions).map(|at| f32::from(at == axis)).collect());
            let spread = point.iter().map(|x| x.abs()).sum::<f32>() / (point.len() as f32).sqrt();
            assert!(spread > 0.7, "axis {axis} of {dimensions}: {spread}");
        }
    }
}

#[test]
fn the_rotation_and_the_code_never_change() {
    let hex = |dimensions: usize| {
        let space = Space::new(Metric::Cosine, dimensions, 42);
        let point = space.point((0..dimensions).map(|at| at as f32).collect());
        let code = encode(&point, &space.point(vec![1.0; dimensions]));
        String::from_iter(code.iter().map(|byte| format!("{byte:02x}")))
    };
    assert_eq!(hex(130), "073fbc3deca8903dfeff7f3f8925abe7be3172fba2a95ac112a077943b445d83c729392c");
    assert_eq!(hex(128), "f4f2e93d18514ebdfeff7f3fa18484053d7aa4f6773d1f7b32f6233d");
}

#[test]
fn estimates_are_close_and_unbiased_far_from_the_origin() {
    for metric in [Metric::Euclidean, Metric::Cosine, Metric::InnerProduct] {
        let space = Space::new(metric, 384, 3);
        let shifted = |vector: Vec<f32>| space.point(vector.into_iter().map(|x| x + 5.0).collect());
        let mut points = Vec::from_iter(vectors(2, 501, 384).into_iter().map(shifted));
        let (query, centroid) = (points.remove(0), shifted(vec![0.0; 384]));

        let codes = Vec::from_iter(points.iter().flat_map(|point| encode(point, &centroid)));
        let estimates = Estimator::new(metric, query.clone()).estimate(&centroid, &codes);
        let unit = Metric::Euclidean.rank(&query, &centroid);
        let errors = Vec::from_iter(points.iter().zip(estimates).map(|(p, e)| (e - metric.rank(&query, p)) / unit));
        assert!(errors.iter().all(|error| error.abs() < 0.35), "{metric:?}");
        assert!((errors.iter().sum::<f32>() / 500.0).abs() < 0.02, "{metric:?}");
    }
}

#[test]
fn huge_components_give_finite_codes() {
    let space = Space::new(Metric::Euclidean, 4_000, 1);
    let (point, centroid) = (space.point(vec![f32::MAX; 4_000]), space.point(vec![f32::MIN; 4_000]));
    let estimates = Estimator::new(Metric::Euclidean, point.clone()).estimate(&centroid, &encode(&point, &centroid));
    assert!(estimates[0].is_finite());
}

#[test]
fn clusters_partition_the_points_and_keep_distant_groups_apart() {
    let (centers, mut points) = (vectors(4, 20, 64), vectors(5, 2_000, 64));
    for (at, point) in points.iter_mut().enumerate() {
        point.iter_mut().zip(&centers[at % 20]).for_each(|(x, center)| *x += 20.0 * center);
    }

    let clusters = block_on(kmeans(&Vec::from_iter(points.iter().map(Vec::as_slice)), 40, 1));
    assert!((30..=50).contains(&clusters.len()), "{}", clusters.len());
    assert!(clusters.iter().all(|cluster| cluster.members.iter().all(|at| at % 20 == cluster.members[0] % 20)));

    let mut members = Vec::from_iter(clusters.into_iter().flat_map(|cluster| cluster.members));
    members.sort_unstable();
    assert_eq!(members, Vec::from_iter(0..2_000));
}

#[test]
fn identical_points_form_one_cluster_at_that_point() {
    let point = vectors(6, 1, 64).remove(0);
    let clusters = block_on(kmeans(&[&point[..]; 999], 30, 1));
    assert_eq!(clusters.len(), 1);
    assert_eq!(clusters[0].centroid, point);
}
