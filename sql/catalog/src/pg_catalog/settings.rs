//! The rows of `pg_settings`, which the function `pg_show_all_settings` also returns.

use sql_context::Row;
use sql_context::settings::Definition;
use sql_context::share::is_role_limit;
use sql_types::{Datum, PgType};

use super::row_builder::{Rows, optional, text};
use super::{Context, SystemTable};

/// One row for each setting.
pub fn pg_settings(table: &SystemTable, context: &Context) -> Vec<Row> {
    let mut rows = Rows::new(
        table,
        [
            "name",
            "setting",
            "unit",
            "category",
            "short_desc",
            "context",
            "vartype",
            "source",
            "min_val",
            "max_val",
            "enumvals",
            "boot_val",
            "reset_val",
            "pending_restart",
        ],
    );
    let settings = &context.session.settings;
    for known in sql_context::settings::definitions().filter(|known| known.is_listed_in(context.version())) {
        if context.catalog.require_to_show(&context.session, known.name).is_err() {
            continue;
        }

        let (value, reset) = (settings.changed(known.name).unwrap_or(known.default), settings.reset_value(known.name));
        let source = match value {
            _ if known.name.starts_with("server_version") => "default",
            _ if value != reset => "session",
            _ if let Some(source) = stored_source(context, known, value) => source,
            _ if value != known.default && known.context == "postmaster" => "command line",
            _ if value != known.default => "client",
            _ => "default",
        };
        let (least, most) = known.bounds().unzip();
        rows.push([
            text(known.name),
            text(known.in_base_unit(value)),
            optional(Some(known.unit).filter(|unit| !unit.is_empty())),
            text("Settings"),
            text(known.description()),
            // Clients expect SET to work in the context `superuser`, and it refuses role limits.
            text(if is_role_limit(known.name) { "superuser-backend" } else { known.context }),
            text(known.vartype),
            text(source),
            optional(least),
            optional(most),
            known.values().map_or(Datum::Null, |values| Datum::array(PgType::Text, values.map(text).collect())),
            text(known.in_base_unit(known.default)),
            text(known.in_base_unit(reset)),
            Datum::Bool(false),
        ]);
    }
    rows.finish()
}

/// Which ALTER ROLE or ALTER DATABASE has given a setting this value, in the words of `pg_settings.source`.
fn stored_source(context: &Context, setting: &Definition, value: &str) -> Option<&'static str> {
    let role = context.catalog.role(context.session.activity.user.id)?;
    let database = context.catalog.database_by_id(context.session.database_id)?;
    let gives = |name: &str, stored: &str| {
        name.eq_ignore_ascii_case(setting.name)
            && setting
                .checked(stored)
                .is_ok_and(|stored| setting.in_base_unit(&stored).eq_ignore_ascii_case(&setting.in_base_unit(value)))
    };
    let role_gives = |id: u32| role.settings.iter().any(|(own, name, stored)| *own == id && gives(name, stored));

    if role_gives(database.id) {
        Some("database user")
    } else if role_gives(0) {
        Some("user")
    } else if database.settings.iter().any(|(name, stored)| gives(name, stored)) {
        Some("database")
    } else {
        context.catalog.settings_of_all_roles().iter().any(|(name, stored)| gives(name, stored)).then_some("global")
    }
}
