use futures::FutureExt;

use super::*;
use crate::share::Shares;

#[tokio::test]
async fn a_timeout_does_not_skip_the_queue() {
    const HOUR: Duration = Duration::from_secs(3_600);
    let activity = Arc::<Activity>::default();
    let share = Shares::new(0, 0).open(&activity.user);
    for role in [share.role, share.role + 1] {
        share.scheduler.charge(role, 100, Duration::ZERO, Instant::now() + HOUR);
    }

    let mut meter = SessionMeter::new(&share, &activity);
    (meter.unreported, meter.since_ticket) = (HOUR, HOUR);
    let timed_out = async {
        pause_blocking(|| true);
        assert!(pause().now_or_never().is_none(), "after a stopped computation");
        assert!(pause().now_or_never().is_none(), "after a dropped pause");
    };
    meter.run(Box::pin(timed_out)).await;
}
