//! Delays of log-ins, in virtual time.

use super::*;

fn seconds(throttle: &Throttle, address: &str, user: &str, has_failed: bool) -> u64 {
    throttle.record(address.parse().unwrap(), user, has_failed).as_secs()
}

#[tokio::test(start_paused = true)]
async fn parallel_guesses_queue_and_the_right_one_waits_too() {
    let throttle = Throttle::new([0; 16]);
    let delays = Vec::from_iter((0..16).map(|host| seconds(&throttle, &format!("2001:db8::{host}"), "ann", true)));
    assert_eq!(delays, [0, 0, 0, 0, 0, 0, 1, 2, 3, 4, 5, 6, 7, 8, 8, 8]);

    assert_eq!(seconds(&throttle, "2001:db8::1", "ann", false), 8);
    assert_eq!(seconds(&throttle, "2001:db8::1", "ann", true), 8);
    assert_eq!(seconds(&throttle, "2001:db8::1", "bob", false), 0);
    assert_eq!(seconds(&throttle, "192.0.2.1", "ann", false), 0);

    tokio::time::advance(STRICT.delay_max).await;
    assert!((0..100).all(|_| seconds(&throttle, "2001:db8::1", "ann", false) == 0));
}

#[tokio::test(start_paused = true)]
async fn guesses_across_names_or_addresses_cost_bystanders_a_second() {
    let throttle = Throttle::new([0; 16]);
    for number in 0..200 {
        seconds(&throttle, "192.0.2.1", &format!("user{number}"), true);
        seconds(&throttle, &format!("198.51.100.{number}"), "postgres", true);
    }

    assert_eq!(seconds(&throttle, "::ffff:192.0.2.1", "ann", false), 1);
    assert_eq!(seconds(&throttle, "192.0.2.2", "postgres", false), 1);
    assert_eq!(seconds(&throttle, "192.0.2.2", "ann", false), 0);
}
