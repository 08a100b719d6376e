// A time series chart. Coordinates are percentages, so it fits any size without scaling its text.

import { h, svg, update } from "../lib/dom.js";
import * as format from "../lib/format.js";
import { linearAxis, timeTicks } from "./axes.js";

const COLORS = 6;

/** The time under the pointer. All charts share it. */
const cursor = { time: null };

export const swatch = (color) => h("span.swatch", { class: colorClass(color) });

export const colorClass = (color) => `color-${color % COLORS}`;

/** Draws `series`, each `{ label, color, value(point) }`, over the points of a history. */
export function chart(history, { title, series, unit, isStacked, axis = linearAxis }) {
  const { start, end, step, points } = history;
  const layers = layOut(points, series, isStacked);
  const { ticks, position } = axis(layers.flat().map(({ high }) => high));
  const x = (time) => (100 * (time - start)) / (end - start || 1);
  const y = (value) => 100 - 100 * position(value);

  const onpointermove = (event) => {
    const { left, width } = event.currentTarget.getBoundingClientRect();
    update(cursor, { time: step * Math.round((start + ((end - start) * (event.clientX - left)) / width) / step) });
  };
  const hovered = points.find((point) => point.time === cursor.time);
  const shown = hovered ?? points.find((point) => point.time === end);

  return h("figure.chart",
    svg("svg.plot", { role: "img", "aria-label": title, onpointermove, onpointerleave: () => update(cursor, { time: null }) },
      ticks.map((value) => [
        svg("line.grid", { x2: "100%", y1: `${y(value)}%`, y2: `${y(value)}%` }),
        svg("text.value", { x: -8, y: `${y(value)}%` }, unit(value)),
      ]),
      (hovered ? [hovered.time] : timeTicks(start, end)).map((time) =>
        svg("text.time", { x: `${x(time)}%`, y: "100%", dy: 17 }, format.time(time).slice(0, hovered ? 8 : 5))),
      svg("svg", { viewBox: "0 0 100 100", preserveAspectRatio: "none" },
        layers.map((layer, index) =>
          svg("g", { class: colorClass(series[index].color) }, runs(layer, step).map((run) => shapes(run, x, y, isStacked))))),
      hovered && svg("line.cursor", { x1: `${x(hovered.time)}%`, x2: `${x(hovered.time)}%`, y2: "100%" })),
    h("figcaption", series.map(({ label, color, value }) => h("span", swatch(color), label, h("b", unit(shown && value(shown)))))));
}

/** For each series, `{ time, low, high }` wherever it has a value. */
function layOut(points, series, isStacked) {
  const floors = points.map(() => 0);
  return series.map(({ value }) =>
    points.flatMap((point, index) => {
      if (!Number.isFinite(value(point))) return [];
      const low = floors[index];
      if (isStacked) floors[index] += value(point);
      return { time: point.time, low, high: low + value(point) };
    }));
}

/** Splits a layer where samples are missing, so that no line is drawn across an outage. */
function runs(layer, step) {
  const result = [];
  layer.forEach((sample, index) => {
    if (sample.time - layer[index - 1]?.time === step) result.at(-1).push(sample);
    else result.push([sample]);
  });
  return result;
}

function shapes(run, x, y, isFilled) {
  const edge = (side) => run.map((sample) => `${x(sample.time).toFixed(2)},${y(sample[side]).toFixed(2)}`);
  return [
    isFilled && svg("path.area", { d: `M${[...edge("high"), ...edge("low").reverse()].join("L")}Z` }),
    // The empty last segment makes a single sample visible as a dot.
    svg("path.line", { d: `M${edge("high").join("L")}h0` }),
  ];
}
