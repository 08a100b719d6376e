//! The functions on large objects: their arguments, privileges and descriptors. [`LargeObjectStore`] has the data.
//!
//! As in PostgreSQL, a call that only reads sees what its statement sees, and one that may write sees all earlier calls.
//!
//! Source: PostgreSQL 15 manual, chapter 35 (large objects).

mod descriptors;

pub(super) use descriptors::Descriptors;

use std::ops::Range;

use kv_types::version::Feature;
use sql_catalog::large_objects::{LargeObjectTables, keep_roles};
use sql_catalog::pg_catalog::{Context, LargeObjectFunction, has_privilege_on};
use sql_catalog::{Acl, EnabledRoles, ObjectKind, Privileges};
use sql_error::{SqlError, code};
use sql_execute::large_objects::{LargeObject, LargeObjectStore, OBJECT_BYTES_MAX};
use sql_types::Datum;
use txn::{NestedStatement, OwnWrites, TxnOptions};

use self::descriptors::Snapshot;
use super::Session;

const LARGE_OBJECTS: Feature = Feature::v6("a large object");

/// The flags of `lo_open`.
const INV_WRITE: i64 = 0x2_0000;
const INV_READ: i64 = 0x4_0000;

/// The length of the longest `bytea`.
const READ_BYTES_MAX: u64 = (1 << 30) - 5;
/// Estimated size of a descriptor and its snapshot.
const DESCRIPTOR_BYTES: usize = 2 << 10;

/// Executes a function. REQUIRES: no argument is NULL.
pub(super) async fn call(
    session: &mut Session,
    function: LargeObjectFunction,
    args: &[Datum],
) -> Result<Datum, SqlError> {
    let transaction = session.handle().await?.transaction.clone();
    session.open.is_unused = false;
    session.deferred.postponed.verify().await?;

    let value = {
        let _nested = function.writes().then(|| transaction.nest());
        Call { session, function, args }.run().await?
    };
    if function.writes() {
        session.hold_writes().await?;
    }
    Ok(value)
}

struct Call<'a> {
    session: &'a mut Session,
    function: LargeObjectFunction,
    args: &'a [Datum],
}

impl<'a> Call<'a> {
    async fn run(&mut self) -> Result<Datum, SqlError> {
        use LargeObjectFunction as Function;

        if self.function.writes() {
            self.require_read_write(&format!("{}()", self.function.name()))?;
        }
        match self.function {
            Function::Create => self.create(self.oid(), &[]).await,
            Function::CreateWithMode => self.create(0, &[]).await,
            Function::FromBytea => self.create(self.oid(), self.bytes()).await,
            Function::Unlink => self.unlink().await,
            Function::Get => self.get().await,
            Function::Put => self.put().await,
            Function::Open => self.open().await,
            Function::Close => {
                self.descriptor()?;
                self.session.open.large_objects.close(self.number(0) as i32);
                Ok(Datum::Int4(0))
            }
            Function::Read => self.read().await,
            Function::Write => self.write().await,
            Function::Seek | Function::Seek64 => self.seek().await,
            Function::Tell | Function::Tell64 => self.tell(),
            Function::Truncate | Function::Truncate64 => self.truncate().await,
            Function::HasPrivilege => self.has_privilege().await,
        }
    }

    /// Creates an object with this OID, or with a free one for 0.
    async fn create(&mut self, wanted: u32, bytes: &[u8]) -> Result<Datum, SqlError> {
        let (shared, catalog, view) = (self.session.shared.clone(), self.session.catalog(), self.session.view());
        shared.cluster.require(LARGE_OBJECTS)?;
        let owner = view.user().id;
        if catalog.role(owner).is_none() {
            return Err(SqlError::new(code::UNDEFINED_OBJECT, format!("role {owner} was concurrently dropped")));
        }

        let known = LargeObjectTables::of(&catalog, view.database_id);
        let tables = match known.clone() {
            Some(tables) => tables,
            None => Box::pin(LargeObjectTables::create(&shared.manager, view.database_id)).await?,
        };
        let handle = self.session.open_handle();
        if known.is_none() || handle.pin.is_ahead_of(&handle.transaction) {
            // A backup that has the transaction's other rows must have these tables too.
            handle.transaction.commit_not_before(shared.database.now()?);
        }
        let store = LargeObjectStore::new(tables, handle.transaction.clone());
        let is_committed = handle.pin.committed().role(owner).is_some();
        if is_committed {
            Box::pin(keep_roles(&shared.manager, &store.transaction, &[owner])).await?;
        }

        let mut collisions = 0;
        let id = loop {
            let id =
                if wanted == 0 { shared.large_object_ids.next(&shared.database, collisions).await? } else { wanted };
            match store.lock(id).await? {
                None => break id,
                Some(_) if wanted == 0 => collisions += 1,
                Some(_) => return Err(duplicate(id)),
            }
        };

        let defaults = catalog.database_by_id(view.database_id).into_iter().flat_map(|own| &own.default_privileges);
        let mut defaults = defaults.filter(|entry| (entry.role, entry.kind) == (owner, ObjectKind::LargeObject));
        let acl = Acl(defaults.next().map(|entry| entry.items.clone()));
        store.write(LargeObject::new(id, owner, acl), 0, bytes).await?;
        Ok(Datum::Oid(id))
    }

    async fn unlink(&mut self) -> Result<Datum, SqlError> {
        let (id, roles) = (self.oid(), self.roles());
        let store = self.store(id).await?;
        let object = store.lock_if(id, |object| roles.require_ownership(object.securable())).await?;

        store.remove(&object).await?;
        self.session.open.large_objects.close_if(|descriptor| descriptor.id == id);
        Ok(Datum::Int4(1))
    }

    async fn get(&mut self) -> Result<Datum, SqlError> {
        let (offset, length) = if self.args.len() > 1 { (self.number(1), self.number(2)) } else { (0, i64::MAX) };
        if length < 0 {
            return Err(invalid("requested length cannot be negative".to_owned()));
        }

        let store = before_statement(self.store(self.oid()).await?);
        let object = self.find_allowed(&store, false).await?;
        let range = readable(&object, position(offset, "seek")?, length);
        self.read_range(&store, &object, range).await
    }

    async fn put(&mut self) -> Result<Datum, SqlError> {
        let (store, roles) = (self.store(self.oid()).await?, self.roles());
        let object = store.lock_if(self.oid(), |object| require_access(&roles, object, true)).await?;

        let offset = position(self.number(1), "seek")?;
        end_of_write(offset, self.bytes())?;
        store.write(object, offset, self.bytes()).await?;
        Ok(Datum::Text(String::new()))
    }

    async fn open(&mut self) -> Result<Datum, SqlError> {
        let (id, flags) = (self.oid(), self.number(1));
        let may_write = flags & INV_WRITE != 0;
        if may_write {
            self.require_read_write("lo_open(INV_WRITE)")?;
        } else if flags & INV_READ == 0 {
            return Err(invalid(format!("invalid flags for opening a large object: {flags}")));
        }

        let store = self.store(id).await?;
        let store = if may_write { store } else { before_statement(store) };
        self.find_allowed(&store, may_write).await?;
        let hold = self.session.memory.hold(DESCRIPTOR_BYTES)?;
        let snapshot = if may_write { None } else { Some(Snapshot::take(&store).await?) };
        Ok(Datum::Int4(self.session.open.large_objects.open(id, snapshot, hold)))
    }

    async fn read(&mut self) -> Result<Datum, SqlError> {
        let (store, object, _resumed) = self.opened_object().await?;
        let offset = self.descriptor()?.offset;
        let range = readable(&object, offset, self.number(1));

        let bytes = self.read_range(&store, &object, range.clone()).await?;
        self.descriptor()?.offset = range.end;
        Ok(bytes)
    }

    async fn write(&mut self) -> Result<Datum, SqlError> {
        let (store, object) = self.lock_opened_object().await?;
        let offset = self.descriptor()?.offset;
        let end = end_of_write(offset, self.bytes())?;

        store.write(object, offset, self.bytes()).await?;
        self.descriptor()?.offset = end;
        Ok(Datum::Int4(self.bytes().len() as i32))
    }

    async fn truncate(&mut self) -> Result<Datum, SqlError> {
        let (store, object) = self.lock_opened_object().await?;
        store.truncate(object, position(self.number(1), "truncation")?).await?;
        Ok(Datum::Int4(0))
    }

    async fn seek(&mut self) -> Result<Datum, SqlError> {
        let current = self.descriptor()?.offset;
        let origin = match self.number(2) {
            0 => 0,
            1 => current,
            2 => self.opened_object().await?.1.size,
            whence => return Err(invalid(format!("invalid whence setting: {whence}"))),
        };

        let offset = position((origin as i64).wrapping_add(self.number(1)), "seek")?;
        self.descriptor()?.offset = offset;
        self.tell()
    }

    fn tell(&mut self) -> Result<Datum, SqlError> {
        let offset = self.descriptor()?.offset;
        if matches!(self.function, LargeObjectFunction::Seek64 | LargeObjectFunction::Tell64) {
            return Ok(Datum::Int8(offset as i64));
        }
        i32::try_from(offset).map(Datum::Int4).map_err(|_| {
            let (name, number) = (self.function.name(), self.number(0));
            let message = format!("{name} result out of range for large-object descriptor {number}");
            SqlError::new(code::NUMERIC_VALUE_OUT_OF_RANGE, message)
        })
    }

    async fn has_privilege(&mut self) -> Result<Datum, SqlError> {
        let id = self.number(self.args.len() - 2) as u32;
        let object = match self.find_store().await? {
            Some(store) => before_statement(store).find(id).await?,
            None => None,
        };

        let context = Context { catalog: self.session.catalog(), session: self.session.view() };
        let securable = object.as_ref().map(LargeObject::securable);
        match has_privilege_on(&context, self.args, ObjectKind::LargeObject, securable)? {
            Datum::Bool(_) if self.skips_checks() => Ok(Datum::Bool(true)),
            answer => Ok(answer),
        }
    }

    /// The object of the first argument, if the current user may read it, and perhaps write it.
    async fn find_allowed(&self, store: &LargeObjectStore, writes: bool) -> Result<LargeObject, SqlError> {
        let (id, roles) = (self.oid(), self.roles());
        let object = store.find(id).await?.ok_or_else(|| LargeObject::missing(id))?;
        require_access(&roles, &object, writes)?;

        // Reading the past must not get around a REVOKE.
        if store.transaction.is_historical() && !roles.is_superuser {
            let transaction = self.session.shared.database.begin(TxnOptions::default())?;
            let now = LargeObjectStore::new(store.tables.clone(), transaction.clone()).find(id).await;
            transaction.rollback().await;
            match now? {
                Some(now) => require_access(&roles, &now, writes)?,
                None => roles.require_ownership(object.securable())?,
            }
        }
        Ok(object)
    }

    /// The object of the descriptor, and the store to read it from until the statement is dropped.
    async fn opened_object(&mut self) -> Result<(LargeObjectStore, LargeObject, Option<NestedStatement>), SqlError> {
        let descriptor = self.descriptor()?.clone();
        let (store, resumed) = match descriptor.snapshot.as_deref().map(Snapshot::resume) {
            Some(resumed) => resumed,
            None => (self.store(descriptor.id).await?, None),
        };
        let object = store.find(descriptor.id).await?.ok_or_else(|| LargeObject::missing(descriptor.id))?;
        Ok((store, object, resumed))
    }

    async fn lock_opened_object(&mut self) -> Result<(LargeObjectStore, LargeObject), SqlError> {
        let descriptor = self.descriptor()?.clone();
        if descriptor.snapshot.is_some() {
            let message = format!("large object descriptor {} was not opened for writing", self.number(0));
            return Err(SqlError::new(code::OBJECT_NOT_IN_PREREQUISITE_STATE, message));
        }

        let store = self.store(descriptor.id).await?;
        let object = store.lock(descriptor.id).await?.ok_or_else(|| LargeObject::missing(descriptor.id))?;
        Ok((store, object))
    }

    async fn read_range(
        &self,
        store: &LargeObjectStore,
        object: &LargeObject,
        range: Range<u64>,
    ) -> Result<Datum, SqlError> {
        if range.end - range.start > READ_BYTES_MAX {
            return Err(SqlError::new(code::PROGRAM_LIMIT_EXCEEDED, "large object read request is too large"));
        }
        let _hold = self.session.memory.hold((range.end - range.start) as usize)?;
        store.read(object, range).await.map(Datum::Bytea)
    }

    /// The store, for a call that needs the object with this OID.
    async fn store(&mut self, id: u32) -> Result<LargeObjectStore, SqlError> {
        self.find_store().await?.ok_or_else(|| LargeObject::missing(id))
    }

    async fn find_store(&mut self) -> Result<Option<LargeObjectStore>, SqlError> {
        let (catalog, database_id) = (self.session.catalog(), self.session.activity.database_id);
        let tables = LargeObjectTables::find(&self.session.shared.manager, &catalog, database_id).await?;
        let transaction = self.session.open_handle().transaction.clone();
        Ok(tables.map(|tables| LargeObjectStore::new(tables, transaction)))
    }

    fn require_read_write(&self, what: &str) -> Result<(), SqlError> {
        if self.session.modes().is_read_only { Err(SqlError::read_only(what)) } else { Ok(()) }
    }

    fn skips_checks(&self) -> bool {
        self.session.settings.base().settings.changed("lo_compat_privileges") == Some("on")
    }

    fn roles(&self) -> EnabledRoles {
        if self.skips_checks() { EnabledRoles::unchecked() } else { self.session.roles() }
    }

    /// The descriptor of the first argument.
    fn descriptor(&mut self) -> Result<&mut descriptors::Descriptor, SqlError> {
        let number = self.number(0) as i32;
        self.session.open.large_objects.get(number)
    }

    fn number(&self, position: usize) -> i64 {
        self.args[position].as_i64().unwrap_or_default()
    }

    /// The first argument.
    fn oid(&self) -> u32 {
        self.number(0) as u32
    }

    /// The last argument.
    fn bytes(&self) -> &'a [u8] {
        if let Some(Datum::Bytea(bytes)) = self.args.last() { bytes } else { &[] }
    }
}

fn before_statement(store: LargeObjectStore) -> LargeObjectStore {
    LargeObjectStore { own_writes: OwnWrites::BeforeStatement, ..store }
}

/// A descriptor for writing can read too, so writing needs both privileges.
fn require_access(roles: &EnabledRoles, object: &LargeObject, writes: bool) -> Result<(), SqlError> {
    roles.require(object.securable(), Privileges::SELECT)?;
    if writes { roles.require(object.securable(), Privileges::UPDATE) } else { Ok(()) }
}

/// The part of an object that a read gets.
fn readable(object: &LargeObject, offset: u64, length: i64) -> Range<u64> {
    offset..offset + object.size.saturating_sub(offset).min(length.max(0) as u64)
}

fn position(target: i64, purpose: &str) -> Result<u64, SqlError> {
    let valid = u64::try_from(target).ok().filter(|target| *target <= OBJECT_BYTES_MAX);
    valid.ok_or_else(|| invalid(format!("invalid large object {purpose} target: {target}")))
}

fn end_of_write(offset: u64, bytes: &[u8]) -> Result<u64, SqlError> {
    let end = Some(offset + bytes.len() as u64).filter(|end| *end <= OBJECT_BYTES_MAX);
    end.ok_or_else(|| invalid(format!("invalid large object write request size: {}", bytes.len())))
}

fn invalid(message: String) -> SqlError {
    SqlError::new(code::INVALID_PARAMETER_VALUE, message)
}

fn duplicate(id: u32) -> SqlError {
    const INDEX: &str = "pg_largeobject_metadata_oid_index";
    SqlError::new(code::UNIQUE_VIOLATION, format!("duplicate key value violates unique constraint \"{INDEX}\""))
        .detail(format!("Key (oid)=({id}) already exists."))
        .constraint(INDEX)
}
