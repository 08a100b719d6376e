// All current problems, with their runbook entries.

import { count } from "../lib/format.js";
import { loadCluster } from "../model/cluster.js";
import { loadProblems } from "../model/problems.js";
import { problemList } from "../ui/problem-list.js";
import { heading, loaded, panel } from "../ui/widgets.js";

export const problemsPage = () => [
  heading("Problems", "Checks of nodes, ranges, disks, memory, clocks, lock waits, certificates, jobs, backups and replication, as this node sees them."),
  loaded(loadCluster(), (cluster) => {
    const findings = loadProblems(cluster);
    return panel("Current problems", count(findings.problems.length, "problem"), problemList(findings, { showsRunbook: true }));
  }),
];
