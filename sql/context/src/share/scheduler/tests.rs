use super::*;

const SLICE: Duration = Duration::from_millis(1);

/// Simulates four CPUs that serve runnable workers in turn. Each role has a weight and a number of busy workers.
/// Returns the CPUs that each role gets in the second of two seconds.
fn simulate<const N: usize>(roles: [(usize, usize); N]) -> [f64; N] {
    let (scheduler, start) = (Scheduler::new(4), Instant::now());
    let mut queue = Vec::from_iter((0..N).flat_map(|role| vec![(role, None); roles[role].1]));
    let mut cpus = [0.0; N];

    for step in 0..2_000_u32 {
        let now = start + SLICE * step;
        let is_runnable = |(role, ticket): &mut (usize, Option<Ticket>)| {
            ticket.is_none_or(|ticket| scheduler.delay(*role as u32 + 1, ticket, now).is_none())
        };
        let running = Vec::from_iter(queue.extract_if(.., is_runnable).take(4));
        for (role, _) in running {
            queue.push((role, scheduler.charge(role as u32 + 1, roles[role].0, SLICE, now)));
            cpus[role] += f64::from(step / 1_000) / 1_000.0;
        }
    }
    cpus
}

#[test]
fn busy_roles_get_cpu_time_by_weight_whatever_their_sessions() {
    for (roles, expected) in [([(100, 60), (100, 4)], [2.0, 2.0]), ([(100, 60), (300, 6)], [1.0, 3.0])] {
        let cpus = simulate(roles);
        assert!(cpus.into_iter().zip(expected).all(|(got, wanted)| (got - wanted).abs() < 0.2), "{roles:?}: {cpus:?}");
    }
}

#[test]
fn a_role_without_competitors_is_never_delayed() {
    assert!(simulate([(1, 20)])[0] > 3.99);
}

#[test]
fn a_light_competitor_costs_little_and_debts_end_when_it_leaves() {
    let (scheduler, now) = (Scheduler::new(10), Instant::now());
    scheduler.charge(1, 100, Duration::ZERO, now);
    scheduler.charge(2, 100, Duration::ZERO, now);

    let ticket = scheduler.charge(1, 100, Duration::from_secs(90), now).unwrap();
    assert_eq!(scheduler.delay(1, ticket, now), Some(Duration::from_secs(10)));
    assert!(scheduler.delay(1, ticket, now + ACTIVE_FOR / 2).is_some());
    assert_eq!(scheduler.delay(1, ticket, now + ACTIVE_FOR), None);
    assert!(!scheduler.has_competitor(1));
}

#[test]
fn a_starved_role_claims_its_share_by_waiting() {
    let (scheduler, now) = (Scheduler::new(2), Instant::now());
    scheduler.charge(1, 100, Duration::from_secs(1), now);
    scheduler.charge(2, 100, Duration::ZERO, now);
    scheduler.note_wait(2, WAIT_SPAN / 2);
    assert_eq!(scheduler.cpus_of(1, now + PLAN_INTERVAL).unwrap().1, 1.0);
}

#[test]
fn roles_divide_what_other_processes_leave() {
    let (scheduler, now) = (Scheduler::new(8), Instant::now());
    scheduler.charge(1, 100, AVERAGE_SPAN * 4, now);
    scheduler.charge(2, 100, Duration::ZERO, now);
    scheduler.note_wait(2, WAIT_SPAN);

    let (used, rate) = scheduler.cpus_of(1, now + PLAN_INTERVAL).unwrap();
    assert!((0.5..0.7).contains(&(rate / used)), "{rate} of {used}");
}
