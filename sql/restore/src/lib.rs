//! Restoring and verifying backups.
