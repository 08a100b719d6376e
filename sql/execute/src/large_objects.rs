//! Reads and writes large objects, as rows of the [hidden tables](sql_catalog::large_objects).
//!
//! ```text
//!   metadata   oid        ─▶ size, owner, ACL
//!   pages      oid, page  ─▶ up to 2,048 bytes; missing pages and missing ends of pages read as zeros
//! ```
//!
//! Every change of an object locks and rewrites its metadata row. So writers of one object take turns, one with an outdated
//! snapshot meets a conflict at that row, and pages need no locks.
//!
//! Knows nothing of descriptors and of who may do what.

use std::sync::Arc;

use sql_catalog::large_objects::LargeObjectTables;
use sql_catalog::{Acl, AclItem, ObjectKind, Privileges, Securable, Table};
use sql_context::Row;
use sql_error::{SqlError, code};
use sql_types::{Datum, PgType};
use txn::LockStrength;
use txn::{GetOptions, OwnWrites, ScanRequest, Transaction};

use crate::codec::{decode_row, key_prefix, row_key, row_value};

/// As in PostgreSQL, since `pg_largeobject` shows the pages.
const PAGE_BYTES: u64 = 2_048;
/// The size of the largest object.
pub const OBJECT_BYTES_MAX: u64 = i32::MAX as u64 * PAGE_BYTES;
/// The size of one response of a scan.
const SCAN_BYTES: u64 = 1 << 20;

/// The metadata of a large object.
#[derive(Clone, PartialEq)]
pub struct LargeObject {
    /// OID.
    pub id: u32,
    /// Its length in bytes.
    pub size: u64,
    /// The role that owns it.
    pub owner: u32,
    /// What was granted on it.
    pub acl: Acl,
    /// The OID as text, for messages.
    name: String,
}

/// The large objects of one database, as a transaction sees them.
#[derive(Clone)]
pub struct LargeObjectStore {
    /// Where they are stored.
    pub tables: LargeObjectTables,
    /// The transaction that reads and writes.
    pub transaction: Arc<Transaction>,
    /// Which of its writes it sees.
    pub own_writes: OwnWrites,
}

/// Reads the rows of a hidden table in batches.
pub struct StoredRows {
    transaction: Arc<Transaction>,
    table: Arc<Table>,
    rest: Option<ScanRequest>,
}

impl LargeObject {
    /// An empty object.
    pub fn new(id: u32, owner: u32, acl: Acl) -> Self {
        LargeObject { id, size: 0, owner, acl, name: id.to_string() }
    }

    /// The error for an OID that no object has.
    pub fn missing(id: u32) -> SqlError {
        SqlError::new(code::UNDEFINED_OBJECT, format!("large object {id} does not exist"))
    }

    /// The object for privilege checks.
    pub fn securable(&self) -> Securable<'_> {
        let kind = ObjectKind::LargeObject;
        Securable { kind, word: "large object", name: &self.name, owner: self.owner, acl: &self.acl }
    }

    /// Decodes a row of the metadata table.
    pub fn of_row(row: &[Datum]) -> Self {
        let number = |value: &Datum| value.as_i64().unwrap_or_default();
        let item = |((grantee, grantor), letters): ((&Datum, &Datum), &Datum)| {
            let (privileges, grantable) = letters.as_str().and_then(|text| text.split_once('*')).unwrap_or_default();
            AclItem {
                grantee: number(grantee) as u32,
                grantor: number(grantor) as u32,
                privileges: Privileges::of_letters(privileges),
                grantable: Privileges::of_letters(grantable),
            }
        };

        let items = row[3].elements().iter().zip(row[4].elements()).zip(row[5].elements());
        let acl = Acl((!row[3].is_null()).then(|| items.map(item).collect()));
        let object = LargeObject::new(number(&row[0]) as u32, number(&row[2]) as u32, acl);
        LargeObject { size: number(&row[1]) as u64, ..object }
    }

    /// Its row of the metadata table. An item's privileges are their letters, `*`, and the letters of its grant options.
    pub fn to_row(&self) -> Row {
        let letters = |privileges: Privileges| String::from_iter(privileges.each().map(|(_, letter, _)| letter));
        let array = |ty: PgType, part: &dyn Fn(&AclItem) -> Datum| {
            self.acl.0.as_ref().map_or(Datum::Null, |items| Datum::array(ty, items.iter().map(part).collect()))
        };
        vec![
            Datum::Oid(self.id),
            Datum::Int8(self.size as i64),
            Datum::Oid(self.owner),
            array(PgType::Regrole, &|item| Datum::Oid(item.grantee)),
            array(PgType::Regrole, &|item| Datum::Oid(item.grantor)),
            array(PgType::Text, &|item| Datum::Text(letters(item.privileges) + "*" + &letters(item.grantable))),
        ]
    }
}

impl LargeObjectStore {
    /// A store that sees all of the transaction's writes.
    pub fn new(tables: LargeObjectTables, transaction: Arc<Transaction>) -> Self {
        LargeObjectStore { tables, transaction, own_writes: OwnWrites::All }
    }

    /// The object with this OID.
    pub async fn find(&self, id: u32) -> Result<Option<LargeObject>, SqlError> {
        let row = self.get(&self.tables.metadata, &[Datum::Oid(id)], LockStrength::None).await?;
        Ok(row.as_deref().map(LargeObject::of_row))
    }

    /// The same, for a caller that is about to change or create it.
    pub async fn lock(&self, id: u32) -> Result<Option<LargeObject>, SqlError> {
        let row = self.get(&self.tables.metadata, &[Datum::Oid(id)], LockStrength::Exclusive).await?;
        Ok(row.as_deref().map(LargeObject::of_row))
    }

    /// Locks an object that passes a check. It is also checked before, so that a role without rights blocks nobody.
    pub async fn lock_if(
        &self,
        id: u32,
        check: impl Fn(&LargeObject) -> Result<(), SqlError>,
    ) -> Result<LargeObject, SqlError> {
        check(&self.find(id).await?.ok_or_else(|| LargeObject::missing(id))?)?;
        let object = self.lock(id).await?.ok_or_else(|| LargeObject::missing(id))?;
        check(&object).map(|()| object)
    }

    /// Writes an object's metadata. This and all other changes require its [lock](Self::lock).
    pub async fn put(&self, object: &LargeObject) -> Result<(), SqlError> {
        self.put_row(&self.tables.metadata, &object.to_row()).await
    }

    /// Removes an object with its data and its comment.
    pub async fn remove(&self, object: &LargeObject) -> Result<(), SqlError> {
        self.delete_pages(object, 0).await?;
        for table in [&self.tables.comments, &self.tables.metadata] {
            self.transaction.delete(key_of(table, &[Datum::Oid(object.id)])?).await?;
        }
        Ok(())
    }

    /// The bytes of a range. REQUIRES: it ends within the object.
    pub async fn read(&self, object: &LargeObject, range: std::ops::Range<u64>) -> Result<Vec<u8>, SqlError> {
        let mut bytes = vec![0; (range.end - range.start) as usize];
        if bytes.is_empty() {
            return Ok(bytes);
        }

        let mut pages = self.pages(object.id, range.start / PAGE_BYTES, (range.end - 1) / PAGE_BYTES)?;
        while let Some(rows) = pages.next().await? {
            for row in &rows {
                let (Some(page), Datum::Bytea(data)) = (row[1].as_i64(), &row[2]) else { continue };
                let page_start = page as u64 * PAGE_BYTES;
                let (start, end) = (page_start.max(range.start), (page_start + data.len() as u64).min(range.end));
                if start < end {
                    let part = &data[(start - page_start) as usize..(end - page_start) as usize];
                    bytes[(start - range.start) as usize..][..part.len()].copy_from_slice(part);
                }
            }
        }
        Ok(bytes)
    }

    /// Writes bytes at an offset. REQUIRES: they end within [`OBJECT_BYTES_MAX`].
    pub async fn write(&self, mut object: LargeObject, mut offset: u64, mut bytes: &[u8]) -> Result<(), SqlError> {
        let size = if bytes.is_empty() { object.size } else { object.size.max(offset + bytes.len() as u64) };
        while !bytes.is_empty() {
            let (page, start) = (offset / PAGE_BYTES, (offset % PAGE_BYTES) as usize);
            let (part, rest) = bytes.split_at(bytes.len().min(PAGE_BYTES as usize - start));

            let is_whole = part.len() == PAGE_BYTES as usize;
            let mut data = if is_whole { Vec::new() } else { self.page(&object, page).await? };
            data.resize(data.len().max(start + part.len()), 0);
            data[start..start + part.len()].copy_from_slice(part);
            self.put_page(object.id, page, data).await?;

            offset += part.len() as u64;
            bytes = rest;
            tokio::task::consume_budget().await;
        }
        object.size = size;
        self.put(&object).await
    }

    /// Cuts or extends an object. As in PostgreSQL, the page at its end then exists, even if it is empty.
    pub async fn truncate(&self, mut object: LargeObject, size: u64) -> Result<(), SqlError> {
        let last = size / PAGE_BYTES;
        let mut data = self.page(&object, last).await?;
        data.resize((size % PAGE_BYTES) as usize, 0);

        self.delete_pages(&object, last + 1).await?;
        self.put_page(object.id, last, data).await?;
        object.size = size;
        self.put(&object).await
    }

    /// The comment on an object.
    pub async fn comment(&self, id: u32) -> Result<Datum, SqlError> {
        let row = self.get(&self.tables.comments, &[Datum::Oid(id)], LockStrength::None).await?;
        Ok(row.and_then(|mut row| row.pop()).unwrap_or(Datum::Null))
    }

    /// Replaces or removes that comment.
    pub async fn set_comment(&self, object: &LargeObject, comment: Option<String>) -> Result<(), SqlError> {
        let (table, id) = (&self.tables.comments, Datum::Oid(object.id));
        match comment {
            Some(comment) => self.put_row(table, &[id, Datum::Text(comment)]).await?,
            None => self.transaction.delete(key_of(table, &[id])?).await?,
        }
        self.put(object).await
    }

    /// The rows of one of the tables: those of one object, or all.
    pub fn rows(&self, table: &Arc<Table>, id: Option<u32>) -> Result<StoredRows, SqlError> {
        let key = Vec::from_iter(id.map(Datum::Oid));
        self.rows_between(table, &key, &key)
    }

    /// The rows whose keys begin with `first`, with `last`, or with something between.
    fn rows_between(&self, table: &Arc<Table>, first: &[Datum], last: &[Datum]) -> Result<StoredRows, SqlError> {
        let span = ScanRequest::over(key_of(table, first)?, kv_types::keys::prefix_end(&key_of(table, last)?));
        let request = ScanRequest { max_bytes: SCAN_BYTES, own_writes: self.own_writes, ..span };
        Ok(StoredRows { transaction: self.transaction.clone(), table: table.clone(), rest: Some(request) })
    }

    fn pages(&self, id: u32, first: u64, last: u64) -> Result<StoredRows, SqlError> {
        self.rows_between(&self.tables.pages, &page_key(id, first), &page_key(id, last))
    }

    async fn page(&self, object: &LargeObject, page: u64) -> Result<Vec<u8>, SqlError> {
        if page * PAGE_BYTES >= object.size {
            return Ok(Vec::new());
        }
        let row = self.get(&self.tables.pages, &page_key(object.id, page), LockStrength::None).await?;
        Ok(if let Some(Datum::Bytea(data)) = row.and_then(|mut row| row.pop()) { data } else { Vec::new() })
    }

    async fn put_page(&self, id: u32, page: u64, data: Vec<u8>) -> Result<(), SqlError> {
        let [id, page] = page_key(id, page);
        self.put_row(&self.tables.pages, &[id, page, Datum::Bytea(data)]).await
    }

    async fn delete_pages(&self, object: &LargeObject, first: u64) -> Result<(), SqlError> {
        let last = object.size / PAGE_BYTES;
        if first > last {
            return Ok(());
        }

        let mut pages = self.pages(object.id, first, last)?;
        while let Some(rows) = pages.next().await? {
            for row in &rows {
                self.transaction.delete(row_key(&self.tables.pages, row)?).await?;
            }
        }
        Ok(())
    }

    async fn get(&self, table: &Table, key: &[Datum], lock: LockStrength) -> Result<Option<Row>, SqlError> {
        let options = GetOptions { lock, own_writes: self.own_writes, ..GetOptions::default() };
        let keys = [key_of(table, key)?];
        let value = self.transaction.get_within(&keys, options, usize::MAX).await?.pop().flatten();
        value.map(|value| decode_row(table, &value)).transpose()
    }

    async fn put_row(&self, table: &Table, row: &[Datum]) -> Result<(), SqlError> {
        Ok(self.transaction.put(row_key(table, row)?, row_value(table, row)).await?)
    }
}

impl StoredRows {
    /// The next batch, which may be empty; `None` after the last.
    pub async fn next(&mut self) -> Result<Option<Vec<Row>>, SqlError> {
        let Some(request) = self.rest.take() else { return Ok(None) };
        let page = self.transaction.scan(&request).await?;
        self.rest = page.resume.map(|rest| request.resumed(rest));
        page.rows.iter().map(|row| decode_row(&self.table, &row.value)).collect::<Result<_, _>>().map(Some)
    }
}

fn key_of(table: &Table, values: &[Datum]) -> Result<bytes::Bytes, SqlError> {
    key_prefix(table, &table.primary, values).map(Into::into)
}

fn page_key(id: u32, page: u64) -> [Datum; 2] {
    [Datum::Oid(id), Datum::Int4(page as i32)]
}
