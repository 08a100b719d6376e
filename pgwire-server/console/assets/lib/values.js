// Small operations on query results.

export const sum = (values) => values.reduce((total, value) => total + (value ?? 0), 0);

/** The lower median, or undefined without values. */
export const median = (values) => values.toSorted((a, b) => a - b)[(values.length - 1) >> 1];

/** The elements of an integer array in PostgreSQL's text format, such as `{1,2,3}`. */
export const integers = (text) => (text?.match(/\d+/g) ?? []).map(Number);

/** The mean of the values that are numbers, or NaN without any. */
export function mean(values) {
  const numbers = values.filter(Number.isFinite);
  return sum(numbers) / numbers.length;
}
