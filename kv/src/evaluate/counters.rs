//! Increment, and the locking read of a counter. See [`crate::counters`].

use bytes::Bytes;
use clock::Timestamp;

use super::{Evaluation, LaterCause, Refusal};
use crate::api::{Counter, Increment, KvError, ResponseKind};
use crate::counters::Reserve;
use crate::mvcc;

impl Evaluation<'_> {
    pub(super) fn increment(
        &mut self,
        Increment { key, by, reserve_max }: &Increment,
    ) -> Result<ResponseKind, Refusal> {
        let (version, stored) = self.newest(key)?;
        let reserve = self.input.counters.get(key, version, stored.as_deref());
        let before = match (reserve, stored.as_deref()) {
            (Some(reserve), _) => reserve.position,
            (None, None) => 0,
            (None, Some(bytes)) => i64::from_be_bytes(
                bytes.try_into().map_err(|_| KvError::invalid("the key holds something other than a counter"))?,
            ),
        };
        let position = before.checked_add(*by).ok_or_else(|| KvError::invalid("the counter would overflow"))?;

        match reserve {
            _ if *reserve_max > 0 && *by == 0 => {}
            Some(reserve) if *reserve_max > 0 && reserve.covers(position) => {
                self.out.reserves.push((key.clone(), Reserve { position, ..reserve }));
            }
            former => {
                let reserve = Reserve::after(former, position, (*reserve_max).into(), self.stand.write);
                self.write_direct(key, Some(encode(reserve.bound)))?;
                if former.is_some() || reserve.position < reserve.bound {
                    self.out.reserves.push((key.clone(), reserve));
                }
            }
        }
        Ok(ResponseKind::Counter(Counter { value: position }))
    }

    /// The value that a locking read returns: the position of a counter whose stored value is only a bound.
    pub(super) fn locked_value(&mut self, key: &Bytes, version: Timestamp, stored: Option<Bytes>) -> Option<Bytes> {
        let Some(reserve) = self.input.counters.get(key, version, stored.as_deref()) else { return stored };
        self.out.reserves.push((key.clone(), Reserve { is_read: true, ..reserve }));
        Some(encode(reserve.position))
    }

    /// The timestamp and value of a key's newest version.
    fn newest(&mut self, key: &Bytes) -> Result<(Timestamp, Option<Bytes>), Refusal> {
        let found = mvcc::get(&self.overlay, key, &self.read_at())?;
        if let Some(intent) = found.blocked {
            return Err(Refusal::Intents(vec![intent]));
        }
        if let Some(at) = found.uncertain {
            return Err(Refusal::Later { key: key.clone(), at, cause: LaterCause::Uncertain });
        }
        if let Some(newest) = mvcc::newest_version(&self.overlay, key)?.filter(|newest| *newest > self.stand.read) {
            return Err(Refusal::Later { key: key.clone(), at: newest.next(), cause: LaterCause::Version });
        }

        self.observe(found.observed, found.is_relaxed);
        Ok((found.observed, found.value))
    }
}

fn encode(position: i64) -> Bytes {
    Bytes::copy_from_slice(&position.to_be_bytes())
}
