//! Backups: their format, and the job that writes them.
