// The map: a card for each region with its nodes and replicas, and arcs with the round trips between regions.

import { h, svg } from "../lib/dom.js";
import * as format from "../lib/format.js";
import { sum } from "../lib/values.js";
import { roundTrip } from "../model/cluster.js";
import { swatch } from "./chart.js";
import { nodeLink } from "./links.js";
import { badge, panel } from "./widgets.js";

/** With more regions, or on a narrow screen, each card lists its round trips instead. */
const ARC_REGIONS_MAX = 4;
const CELLS_MAX = 60;

export function clusterMap({ nodes, regions }) {
  const replicasPerCell = Math.ceil(Math.max(1, ...nodes.map((node) => node.replicas)) / CELLS_MAX);
  const hasArcs = regions.length > 1 && regions.length <= ARC_REGIONS_MAX;
  const legend = h("span.map-legend",
    h("i.cell.lease"), "Leaseholder", h("i.cell"), "Other replica",
    replicasPerCell > 1 && ` (${replicasPerCell} per square)`);

  return panel("Cluster map", legend,
    h("div.map", { class: hasArcs && "has-arcs" },
      hasArcs && arcs(regions),
      h("div.regions", regions.map((region) => regionCard(region, regions, replicasPerCell)))));
}

const linkLabel = (one, other) => (one.isDown || other.isDown ? "no response" : format.seconds(roundTrip(one, other)));

function arcs(regions) {
  const x = (index) => (100 * (index + 0.5)) / regions.length;
  const arc = (from, to) => {
    const height = (88 * (to - from)) / (regions.length - 1);
    const path = `M${x(from)},100 A${(x(to) - x(from)) / 2},${height} 0 0 1 ${x(to)},100`;
    const label = linkLabel(regions[from], regions[to]);
    const width = 20 + 7 * label.length;

    return svg("g.link", { class: (regions[from].isDown || regions[to].isDown) && "bad" },
      svg("title", `Round trip between ${regions[from].label} and ${regions[to].label}`),
      svg("svg", { viewBox: "0 0 100 100", preserveAspectRatio: "none" }, svg("path", { d: path })),
      svg("svg", { x: `${x((from + to) / 2)}%`, y: `${100 - height}%` },
        svg("rect", { x: -width / 2, y: -11, width, height: 22, rx: 11 }), svg("text", label)));
  };
  return svg("svg.arcs", regions.map((_, to) => regions.slice(0, to).map((_, from) => arc(from, to))));
}

function regionCard(region, regions, replicasPerCell) {
  const within = region.isDown ? undefined : roundTrip(region, region);
  const others = regions.filter((other) => other !== region);

  return h("article.region", { class: region.isDown && "is-down" },
    h("header",
      h("h3", swatch(region.color), region.label),
      region.isDown ? badge("unreachable", "bad") : h("span.muted", format.count(sum(region.nodes.map((node) => node.leases)), "lease"))),
    h("div.nodes", region.nodes.map((node) => nodeTile(node, replicasPerCell))),
    within !== undefined && h("small.muted", `Round trip between these nodes: ${format.seconds(within)}`),
    h("ul.round-trips", others.map((other) => h("li", `To ${other.label}`, h("b", linkLabel(region, other))))));
}

function nodeTile(node, replicasPerCell) {
  const cells = Array.from({ length: Math.ceil(node.replicas / replicasPerCell) }, (_, index) =>
    h("i.cell", { class: index * replicasPerCell < node.leases && "lease" }));

  return h("div.node", { class: node.isDown && "is-down", title: node.address },
    h("div.node-name", h("b", nodeLink(node.id)), h("span.muted", node.zone), h("span.status", { class: node.tone }, node.status)),
    h("div.cells", cells),
    h("small.muted", format.count(node.replicas, "replica"),
      !node.isDown && ` · ${format.count(node.leases, "lease")} · ${format.number(node.requests)} req/s`));
}
