// Numbers, times and phrases for display. A missing value is a dash, never a zero.

const orDash = (format) => (value) => (value === null || value === undefined || Number.isNaN(value) ? "–" : format(value));
const whole = new Intl.NumberFormat("en", { maximumFractionDigits: 0 });
const small = new Intl.NumberFormat("en", { maximumSignificantDigits: 2 });

export const number = orDash((value) => (value < 10 ? small : whole).format(value));

export const percent = orDash((fraction) => `${Math.round(100 * fraction)}%`);

/** Units are `[size, name, from]`, smallest first. A unit is used from its size on, unless `from` is given. */
function scaled(value, units) {
  const [size, unit] = units.findLast(([size, , from = size]) => value >= from) ?? units[0];
  return `${number(value / size)} ${unit}`;
}

export const bytes = orDash((value) =>
  scaled(value, ["B", "KiB", "MiB", "GiB", "TiB"].map((unit, power) => [1024 ** power, unit])));

export const seconds = orDash((value) =>
  scaled(value, [[0.001, "ms"], [1, "s"], [60, "min", 120], [3600, "h"], [86400, "d"]]));

export const milliseconds = orDash((value) => seconds(value / 1000));

/** Unix seconds as local `HH:MM:SS`. */
export const time = orDash((value) => new Date(1000 * value).toTimeString().slice(0, 8));

export const dateTime = orDash(
  (value) => `${new Date(1000 * value).toLocaleDateString("en", { month: "short", day: "numeric" })}, ${time(value)}`);

export const count = (amount, noun) => `${number(amount)} ${noun}${amount === 1 ? "" : "s"}`;

/** Turns a server message into a sentence. */
export const sentence = (text) => text.charAt(0).toUpperCase() + text.slice(1) + (text.endsWith(".") ? "" : ".");

/** Distinct items, separated by commas, and shortened if there are many. */
export function list(items, limit = 8) {
  const distinct = [...new Set(items)];
  return distinct.slice(0, limit).join(", ") + (distinct.length > limit ? ` and ${distinct.length - limit} more` : "");
}
