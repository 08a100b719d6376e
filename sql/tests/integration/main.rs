//! Integration tests of the SQL layer. They share one binary, because each binary links DataFusion. Only `growth` and
//! `panics` stand apart: they install a process-wide allocator and memory meter.

// Proving that a statement's future is Send descends through every layer.
#![recursion_limit = "256"]

mod batched_writes;
mod beneath;
mod built_in_privileges;
mod bulk_loads;
mod case_folding;
mod catalog_caches;
mod change_capture;
mod collations;
mod column_cache;
mod constraints;
mod contention_queue;
mod custom_plans;
mod definitions;
mod depth;
mod distributed;
mod early_stops;
mod encryption;
mod event_triggers;
mod execution_modes;
mod flows;
mod foreign_key_plans;
mod guards;
mod index_choice;
mod index_conditions;
mod index_only;
mod interrupts;
mod inverted_search;
mod jsonb;
mod large;
mod large_objects;
mod large_values;
mod lock_pairs;
mod locking_cursors;
mod locks;
mod lookups;
mod memory;
mod object_locks;
mod online_changes;
mod protection;
mod publications;
mod queries_as_views;
mod released_programs;
mod rewrites;
mod role_limits;
mod routine_retries;
mod routine_snapshots;
mod scans;
mod scripts;
mod sessions;
mod silent;
mod slot_functions;
mod snapshot_moves;
mod statement_help;
mod statistics;
mod subscription_definitions;
#[path = "../support/mod.rs"]
mod support;
mod templates;
mod two_nodes;
mod user_types;
mod vectorized;
mod write_plans;
