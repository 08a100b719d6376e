use std::future::pending;

use tokio::time::Instant;

use super::*;

const SECOND: Duration = Duration::from_secs(1);

#[tokio::test(start_paused = true)]
async fn a_report_restarts_enclosing_timeouts_and_no_others() {
    let start = Instant::now();
    let moving = async {
        let work = sample(pending::<()>(), || start.elapsed() <= 5 * SECOND);
        (timeout(2 * SECOND, timeout(SECOND, work)).await, start.elapsed())
    };
    let stuck = async { (timeout(SECOND, pending::<()>()).await, start.elapsed()) };

    assert_eq!(tokio::join!(moving, stuck), ((Some(None), 6 * SECOND), (None, SECOND)));
}
