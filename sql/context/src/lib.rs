//! What a statement runs in, whichever room works on it: its session's settings, its cancel token and deadline, its memory, its thread.
//!
//! Also the rules for names, which all rooms share. Knows nothing of tables, syntax trees and plans.

pub mod activity;
pub mod apart;
mod ascending_clock;
mod cancel;
mod changed_view;
mod column;
pub mod cpu;
pub mod interrupt;
pub mod memory;
pub mod names;
mod node_info;
mod object_class;
mod run_as;
mod seeded_random;
pub mod settings;
pub mod share;
pub mod timeouts;
mod trigger_event;
mod user;
mod view;

pub use ascending_clock::AscendingClock;
pub use cancel::CancelToken;
pub use changed_view::ChangedView;
pub use column::{Column, Row};
pub use node_info::{AccessRule, NodeInfo};
pub use object_class::ObjectClass;
pub use run_as::RunAs;
pub use seeded_random::SeededRandom;
pub use settings::PostgresVersion;
pub use timeouts::{Deadline, Timeouts};
pub use trigger_event::TriggerEvent;
pub use user::{Restriction, User, Users};
pub use view::{AskedSettings, RowIds, SessionBase, SessionView};
