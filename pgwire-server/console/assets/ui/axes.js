// The axes of charts. A value axis has `ticks`, and `position(value)` from 0 at the bottom to 1 at the top.

export function linearAxis(values) {
  const largest = values.reduce((a, b) => Math.max(a, b), 0) || 1;
  const magnitude = 10 ** Math.floor(Math.log10(largest));
  const top = magnitude * ([1, 1.2, 1.6, 2, 3, 4, 6, 8].find((factor) => factor * magnitude >= largest) ?? 10);
  return { ticks: [0, top / 2, top], position: (value) => value / top };
}

/** Linear, with round ticks in binary units. */
export function byteAxis(values) {
  const top = 2 ** Math.ceil(Math.log2(values.reduce((a, b) => Math.max(a, b), 2)));
  return { ticks: [0, top / 2, top], position: (value) => value / top };
}

/** Logarithmic, in seconds, so that a failover's spike does not flatten the median. Covers at least 1 to 10 ms. */
export function latencyAxis(values) {
  const bottom = Math.floor(Math.log10(Math.min(0.001, ...values)));
  const top = Math.ceil(Math.log10(Math.max(0.01, ...values)));
  return {
    ticks: Array.from({ length: top - bottom + 1 }, (_, index) => 10 ** (bottom + index)),
    position: (value) => (Math.log10(value) - bottom) / (top - bottom),
  };
}

export function timeTicks(start, end) {
  const spacing = [60, 300].find((seconds) => end - start <= 5 * seconds) ?? 900;
  const first = Math.ceil(start / spacing);
  return Array.from({ length: Math.floor(end / spacing) - first + 1 }, (_, index) => (first + index) * spacing);
}
