use parking_lot::Mutex;

use super::*;
use crate::stall::detector::Stall;

#[derive(Default)]
struct Recorder(Mutex<Vec<u64>>);

impl CeilingStore for Recorder {
    fn persist(&self, ceiling: Timestamp) -> io::Result<()> {
        self.0.lock().push(ceiling.wall_ns);
        Ok(())
    }
}

#[test]
fn a_hung_write_fails_its_callers_and_lands_before_later_writes() {
    let store = Arc::new(Recorder::default());
    let monitor = StallMonitor::new(None);
    let ceiling = MonitoredCeiling::start(store.clone(), &monitor);

    let hang = store.0.lock();
    monitor.set_has_peers(true);
    monitor.publish(Some(Stall { operation: Operation::Ceiling, duration: Operation::Ceiling.threshold() }));
    assert!(ceiling.persist(Timestamp::new(1, 0)).is_err());
    assert!(ceiling.persist(Timestamp::new(2, 0)).is_err());

    drop(hang);
    monitor.publish(None);
    ceiling.persist(Timestamp::new(3, 0)).unwrap();
    assert_eq!(*store.0.lock(), [1, 3]);
}
