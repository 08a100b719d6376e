//! The task of a backup: writes the next data file of a span.

use std::sync::Arc;
use std::time::Duration;

use prost::Message;
use sql_error::SqlError;
use tokio::time::{Instant, timeout};
use txn::{Database, Exported, Timestamp};

use crate::buffers::{Activity, Permit};
use crate::file::append_block;
use crate::manifest::DataFile;
use crate::mutation::{self, Mutant};
use crate::node::Node;
use crate::pager::{Pager, page_bytes};
use crate::store::{Access, Store};

/// The size of a data file before compression, in pages.
const FILE_PAGES: u64 = 8;

/// Files of changes are smaller, because a reader holds one file of each backup in the chain.
const INCREMENT_FILE_PAGES: u64 = 1;

/// Files end at this fraction of the node's SQL memory, so that two tasks fit into a small budget.
const FILES_PER_BUDGET: u64 = 16;

/// Encrypting a file and adding its header each make a copy, which replaces the original.
const COPIES: usize = 2;

/// A task reads no further page after this long, so that a slow export still makes checkpoints.
const TASK_TIME: Duration = Duration::from_secs(5);

#[derive(Clone, PartialEq, Message)]
pub(crate) struct ExportTask {
    #[prost(message, required, tag = "1")]
    pub access: Access,
    /// See [`crate::Manifest::directory`].
    #[prost(string, tag = "2")]
    pub directory: String,
    #[prost(message, required, tag = "3")]
    pub pager: Pager,
}

/// Durable files: the response to a task, and the content of a checkpoint.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct WrittenFiles {
    #[prost(message, repeated, tag = "1")]
    pub files: Vec<DataFile>,
    /// The backup's history cannot start before this.
    #[prost(message, required, tag = "2")]
    pub history_start: Timestamp,
}

pub(crate) async fn run(node: Arc<Node>, task: ExportTask) -> Result<WrittenFiles, SqlError> {
    let ExportTask { access, directory, mut pager } = task;
    let database = &node.database;
    let wanted_since = pager.export.since;
    let max_bytes = page_bytes(database) * if pager.export.includes_base { FILE_PAGES } else { INCREMENT_FILE_PAGES };
    let max_bytes = max_bytes.min(node.resources.memory.limit_bytes() as u64 / FILES_PER_BUDGET);

    let store = Store::open(&node, &access)?;
    let mut permit = store.admit(Activity::Export, COPIES as u64 * (max_bytes + page_bytes(database))).await;
    let begun = Instant::now();

    let mut file = DataFile { start: pager.position.clone(), ..DataFile::default() };
    let mut blocks = Vec::new();
    while let Some(page) = next_page(&mut pager, database, &mut permit).await? {
        if page.count > 0 {
            file.entries += page.count;
            file.raw_bytes += page.versions.len() as u64;
            blocks = database.tasks().blocking(move || append_block(blocks, &page.versions)).await?;
        }
        if file.raw_bytes >= max_bytes || begun.elapsed() >= TASK_TIME {
            break;
        }
    }
    file.end = pager.position;
    permit.resize(COPIES * blocks.len());

    if file.entries > 0 {
        // A repeated task may end elsewhere, so it must not replace the file of another run.
        file.name = format!("{directory}data/{}-{:032x}", database.gateway(), node.random.next_u128());
        match store.write(&file.name, blocks).await {
            Err(_) if mutation::is(Mutant::CloseErrorIgnored) => {}
            written => (file.bytes, file.checksum) = written?,
        }
    }

    let history_start = if pager.export.since > wanted_since { pager.export.since } else { Timestamp::MIN };
    Ok(WrittenFiles { files: vec![file], history_start })
}

/// A page may wait indefinitely for a lock or a range, and other backups must not queue behind it. Such a page is the
/// task's last one.
async fn next_page(pager: &mut Pager, database: &Database, permit: &mut Permit) -> Result<Option<Exported>, SqlError> {
    let mut page = Box::pin(pager.next(database));
    if let Ok(page) = timeout(TASK_TIME, &mut page).await {
        return page;
    }

    permit.leave_lane();
    page.await
}
