// What the time of each operation in a trace is spent on. docs/operations/tracing.md has the same list.

export const OPERATIONS = {
  statement: "The whole statement. Its self time is work that has no span of its own.",
  parse: "Parsing the SQL text. A prepared statement is parsed only once.",
  plan: "Binding names and optimizing. Preparing the statement can save this time.",
  "admission wait": "Queueing on an overloaded node. Add nodes, or reduce the load.",
  "contention queue": "Queueing behind serializable transactions that keep aborting each other. See the conflicts on Bottlenecks.",
  execute: "One attempt to run the statement, until its first rows. EXPLAIN ANALYZE breaks down its self time.",
  retry: "Rolling back and pausing before another attempt. See the conflicts on Bottlenecks.",
  "send rows": "Computing the remaining rows, and waiting for the client to read them.",
  "receive rows": "Waiting for the client's COPY data, and storing it.",
  "job wait": "Waiting for an online schema change. See Jobs.",
  "table lock wait": "Waiting for other transactions that use a table, or behind DDL or LOCK TABLE. Sessions shows the current lock waits.",
  "range lookup": "Finding the nodes of a range whose location is not cached.",
  "range request": "One batch of reads or writes for one range. Its self time is the network, or any wait if it was cancelled.",
  "node request": "Another request to a node, such as a stage of a distributed query.",
  "remote handler": "Serving a request on another node.",
  "lease wait": "Waiting for a replica to get the range's lease, as after idling or a failure.",
  "latch wait": "Waiting behind another request for the same keys. See the hot keys on Bottlenecks.",
  "lock wait": "Waiting for a row that another transaction has locked. Shorten that transaction.",
  evaluate: "Reading the store, and preparing writes.",
  "Raft replication": "Waiting until a majority of replicas has synced a write to disk. Check the disks and the distance between replicas.",
  refresh: "Checking that the transaction's earlier reads still hold.",
  commit: "Committing the transaction, including its deferred checks.",
  "commit wait":
    "A commit waits until its timestamp is in the past on every node's clock, which takes about twice the clock error. " +
    "A read waits too if it saw such a recent write. Faster disks do not help; a lower clock error does (see SHOW CLOCK).",
};
