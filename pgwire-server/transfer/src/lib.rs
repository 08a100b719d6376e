//! Import and export of CSV and Parquet files.
