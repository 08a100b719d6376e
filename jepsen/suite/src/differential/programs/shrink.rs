//! Shrinks a program whose last step shows a difference.

use anyhow::Result;

use super::step::Step;

/// Removes and simplifies steps while `still_differs` holds, calling it at most `max_replays` times. The last step is
/// never removed. After an error, `steps` holds the best program so far.
pub(super) async fn shrink(
    steps: &mut Vec<Step>,
    max_replays: usize,
    still_differs: impl AsyncFnMut(&[Step]) -> Result<bool>,
) -> Result<()> {
    let mut chunk = steps.len() / 3;
    let mut shrinker = Shrinker { steps, replays_left: max_replays, still_differs };
    while chunk > 1 {
        shrinker.remove_chunks(chunk).await?;
        chunk /= 3;
    }
    shrinker.remove_chunks(1).await?;

    // Simpler statements need fewer objects, so more steps can go afterwards.
    shrinker.simplify().await?;
    shrinker.remove_chunks(1).await
}

struct Shrinker<'a, F> {
    steps: &'a mut Vec<Step>,
    replays_left: usize,
    still_differs: F,
}

impl<F: AsyncFnMut(&[Step]) -> Result<bool>> Shrinker<'_, F> {
    /// Works backwards, so that the uses of an object are removed before its creation is tried.
    async fn remove_chunks(&mut self, size: usize) -> Result<()> {
        let mut end = self.steps.len().saturating_sub(1);
        while end > 0 && self.replays_left > 0 {
            let start = end.saturating_sub(size);
            self.attempt([&self.steps[..start], &self.steps[end..]].concat()).await?;
            end = start;
        }
        Ok(())
    }

    async fn simplify(&mut self) -> Result<()> {
        for index in (0..self.steps.len()).rev() {
            while self.replays_left > 0
                && let Some(simpler) = self.steps[index].next_simpler()
            {
                let mut candidate = self.steps.clone();
                candidate[index] = simpler;
                self.attempt(candidate).await?;
            }
        }
        Ok(())
    }

    async fn attempt(&mut self, candidate: Vec<Step>) -> Result<()> {
        self.replays_left -= 1;
        if (self.still_differs)(&candidate).await? {
            *self.steps = candidate;
        }
        Ok(())
    }
}
