// The buttons that pause, resume and cancel a job.

import { h } from "../lib/dom.js";
import { actionButton } from "./action.js";

const ACTIONS = [
  { label: "Pause", query: "pause-job", statuses: ["running"], consequence: "The job stops at its last checkpoint." },
  { label: "Resume", query: "resume-job", statuses: ["paused"], consequence: "The job continues from its last checkpoint." },
  { label: "Cancel", query: "cancel-job", statuses: ["running", "paused"], consequence: "The job ends for good. Its work in the cluster is reverted." },
];

export function jobActions({ job_id: id, status, description: statement }) {
  const button = (action) =>
    actionButton({ ...action, label: `${action.label} job`, id, question: `${action.label} job ${id}?`, statement });
  return h("div.actions", ACTIONS.filter(({ statuses }) => statuses.includes(status)).map(button));
}
