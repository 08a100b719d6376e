//! `meridian store …`, and the flags that choose a store's engine and keys.

use std::io::Write;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, ensure};
use clap::{Args, Subcommand, ValueEnum};
use kv_encryption::{KeySource, StoreKey};
use kv_engine::EngineKind;

use pgwire_server::file_limit::raise_file_limit;
use pgwire_server::node::{FileBudget, MemoryBudget, OpenRocksDb, Progress, StoreOptions, convert, machine_bytes};

/// A conversion reads each block once, so a larger cache would not help.
const CONVERSION_CACHE_BYTES: usize = 32 << 20;

/// `meridian store …`
#[derive(Debug, Subcommand)]
pub(super) enum StoreCommand {
    /// Rewrite a stopped node's store for another engine, or to encrypt or decrypt it.
    ///
    /// It needs cluster version 6, and free space for a second copy. If it is interrupted, run it again or start the node.
    /// To decrypt a store, give its key only as the previous one.
    Convert {
        /// The node's data directory.
        #[arg(long, value_name = "DIR")]
        data: PathBuf,
        /// The engine to convert to. [default: rocksdb if this build has it, otherwise fjall]
        #[arg(long, value_name = "ENGINE", value_enum)]
        storage_engine: Option<EngineName>,
        #[command(flatten)]
        keys: KeyFlags,
    },
    /// Write a new random encryption key to a file.
    CreateKey {
        /// The file to create. An existing file is never replaced.
        file: PathBuf,
    },
}

/// `--storage-engine`
#[derive(Clone, Copy, Debug, ValueEnum)]
pub(super) enum EngineName {
    Rocksdb,
    Fjall,
}

/// Where a store's keys come from.
#[derive(Debug, Args)]
pub(super) struct KeyFlags {
    /// File with the key that encrypts the store, as from `meridian store create-key`. Needs RocksDB.
    #[arg(long, value_name = "FILE", env = "MERIDIAN_ENCRYPTION_KEY_FILE")]
    encryption_key_file: Option<PathBuf>,
    /// Shell command that prints that key, for example from a key management service. It runs once.
    #[arg(long, value_name = "COMMAND", conflicts_with = "encryption_key_file")]
    encryption_key_command: Option<String>,
    /// File with the key that has encrypted the store so far, to replace it.
    #[arg(long, value_name = "FILE")]
    previous_encryption_key_file: Option<PathBuf>,
    /// Shell command that prints that previous key.
    #[arg(long, value_name = "COMMAND", conflicts_with = "previous_encryption_key_file")]
    previous_encryption_key_command: Option<String>,
}

impl KeyFlags {
    /// Loads the keys.
    pub fn options(&self, engine: Option<EngineName>, rocksdb: Option<OpenRocksDb>) -> Result<StoreOptions> {
        let load = |file: &Option<PathBuf>, command: &Option<String>| {
            let source = file.clone().map(KeySource::File).or_else(|| command.clone().map(KeySource::Command));
            source.map(|source| source.load()).transpose()
        };
        let key = load(&self.encryption_key_file, &self.encryption_key_command)?;
        let previous_key = load(&self.previous_encryption_key_file, &self.previous_encryption_key_command)?;

        ensure!(
            key.as_ref().zip(previous_key.as_ref()).is_none_or(|(key, previous)| key.id() != previous.id()),
            "the encryption key, which MERIDIAN_ENCRYPTION_KEY_FILE may set, is the same as the previous one"
        );

        let engine = engine.map(|name| match name {
            EngineName::Rocksdb => EngineKind::RocksDb,
            EngineName::Fjall => EngineKind::Fjall,
        });
        Ok(StoreOptions { rocksdb, engine, key, previous_key })
    }
}

pub(super) fn run(command: StoreCommand, rocksdb: Option<OpenRocksDb>) -> Result<()> {
    match command {
        StoreCommand::Convert { data, storage_engine, keys } => {
            let target = keys.options(storage_engine, rocksdb)?;
            run_conversion(&data, &target).with_context(|| format!("cannot convert {}", data.display()))
        }
        StoreCommand::CreateKey { file } => {
            create_key(&file).with_context(|| format!("cannot create the key file {}", file.display()))
        }
    }
}

fn run_conversion(data: &Path, target: &StoreOptions) -> Result<()> {
    super::permissions::act_as_owner(data)?;
    let memory = MemoryBudget { block_cache: Some(CONVERSION_CACHE_BYTES), ..MemoryBudget::of(machine_bytes()) };
    let files = FileBudget::of(raise_file_limit(), machine_bytes(), 1);

    let encryption =
        target.key.as_ref().map_or("not encrypted".to_owned(), |key| format!("encrypted with key {}", key.id()));
    // A closed terminal must not end the conversion.
    let say = |line: &str| _ = writeln!(std::io::stdout(), "{line}");
    convert(data, target, memory, files, &mut |progress| match progress {
        Progress::Copying { from, to } => say(&format!("Copying from {from} to {to}, {encryption}.")),
        Progress::Copied(bytes) => say(&format!("Copied {} MiB.", bytes.div_ceil(1 << 20))),
        Progress::Verifying => say("Comparing the copy with the store."),
        Progress::Switching => say("Switching to the copy."),
    })?;
    say("The store is converted.");
    Ok(())
}

#[allow(clippy::disallowed_methods, reason = "an operator's file, outside any node")]
fn create_key(path: &Path) -> Result<()> {
    super::permissions::create_private_files();
    let key = StoreKey::generate();

    let mut file = std::fs::File::create_new(path)?;
    writeln!(file, "{}", key.to_hex())?;
    file.sync_all()?;
    std::fs::File::open(std::path::absolute(path)?.parent().unwrap_or(path))?.sync_all()?;

    println!("Created key {}. Keep a copy apart from the store: without it, the data cannot be read.", key.id());
    Ok(())
}
