//! The functions that take apart `pg_snapshot` and `txid_snapshot` values.

use sql_types::special::snapshot::Snapshot;
use sql_types::special::xid8;
use sql_types::{Datum, PgType};

use super::registry::{Arg, Registry, Ret};

pub(super) fn register(r: &mut Registry) {
    for (snapshot, id, [xmin, xmax, xip, visible]) in [
        (
            PgType::PgSnapshot,
            PgType::Xid8,
            ["pg_snapshot_xmin", "pg_snapshot_xmax", "pg_snapshot_xip", "pg_visible_in_snapshot"],
        ),
        (
            PgType::TxidSnapshot,
            PgType::Int8,
            ["txid_snapshot_xmin", "txid_snapshot_xmax", "txid_snapshot_xip", "txid_visible_in_snapshot"],
        ),
    ] {
        r.strict(xmin, &[snapshot], id, |call, a| Ok(id_as(call.result, Snapshot::of(&a[0]).xmin)));
        r.strict(xmax, &[snapshot], id, |call, a| Ok(id_as(call.result, Snapshot::of(&a[0]).xmax)));
        r.set(xip, &[Arg::Is(snapshot)], Ret::Is(id), |call, a| {
            let ty = call.result;
            Ok(Box::new(Snapshot::of(&a[0]).running.into_iter().map(move |id| Ok(id_as(ty, id)))))
        });
        r.strict(visible, &[id, snapshot], PgType::Bool, |_, a| {
            let id = a[0].as_i64().map_or_else(|| xid8::value(&a[0]), i64::cast_unsigned);
            let snapshot = Snapshot::of(&a[1]);
            Ok(Datum::Bool(id < snapshot.xmax && !snapshot.running.contains(&id)))
        });
    }
    r.strict("xid8cmp", &[PgType::Xid8; 2], PgType::Int4, |_, a| {
        Ok(Datum::Int4(xid8::value(&a[0]).cmp(&xid8::value(&a[1])) as i32))
    });
}

fn id_as(ty: PgType, id: u64) -> Datum {
    if ty == PgType::Xid8 { xid8::datum(id) } else { Datum::Int8(id.cast_signed()) }
}
