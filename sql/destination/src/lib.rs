//! Where backups are stored.
