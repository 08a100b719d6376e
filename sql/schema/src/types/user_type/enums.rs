//! The labels of enums.

use std::collections::BTreeSet;

use sql_catalog::{EnumLabel, TypeDefinition, TypeDescriptor};
use sql_error::{SqlError, code};

use crate::context::Ddl;

/// Maximum length of a label, which `pg_enum` shows as a name.
const LABEL_BYTES_MAX: usize = 63;
/// Maximum number of labels in an enum. Each table that uses it has a copy of them all.
const LABELS_MAX: usize = 10_000;

pub(super) async fn new_enum(ddl: &mut Ddl<'_>, labels: &[String]) -> Result<TypeDefinition, SqlError> {
    let mut seen = BTreeSet::new();
    for label in labels {
        check_label(label, labels.len())?;
        if !seen.insert(label) {
            return Err(SqlError::new(code::UNIQUE_VIOLATION, format!("enum label \"{label}\" used more than once")));
        }
    }

    let ids = ddl.node.manager.allocate_ids(labels.len().max(1) as u32).await?..;
    let label = |(place, (label, id)): (usize, (&String, u32))| EnumLabel {
        id,
        label: label.clone(),
        key: EnumLabel::initial_key(place, labels.len()),
        sort_order: None,
    };
    Ok(TypeDefinition::Enum(labels.iter().zip(ids).enumerate().map(label).collect()))
}

/// Adds a label next to another, or at the end. No key of another label changes.
pub(crate) fn add_label(
    ty: &mut TypeDescriptor,
    id: u32,
    label: &str,
    is_before: bool,
    neighbor: Option<&str>,
) -> Result<(), SqlError> {
    let labels = labels_of(ty)?;
    check_label(label, labels.len() + 1)?;
    check_is_new(labels, label)?;
    let place = match neighbor {
        Some(neighbor) => place_of(labels, neighbor)? + usize::from(!is_before),
        None => labels.len(),
    };

    let low = labels[..place].last().map_or(&[][..], |low| &low.key);
    let key = EnumLabel::key_between(low, labels.get(place).map(|high| &high.key[..]));
    let sort_order = Some(sort_order_at(labels, place));
    labels.insert(place, EnumLabel { id, label: label.to_owned(), key, sort_order });
    Ok(())
}

/// Renames a label. Rows store its key and definitions its OID, so neither changes.
pub(super) fn rename_label(ty: &mut TypeDescriptor, old: &str, new: &str) -> Result<(), SqlError> {
    let labels = labels_of(ty)?;
    check_label(new, labels.len())?;
    let place = place_of(labels, old)?;
    check_is_new(labels, new)?;

    labels[place].label = new.to_owned();
    Ok(())
}

/// The sort order for a new label at this position. The others keep theirs, unless no number fits between two.
fn sort_order_at(labels: &mut [EnumLabel], place: usize) -> f32 {
    let numbered = (1_u16..).zip(labels.iter_mut());
    let orders: Vec<f32> = numbered.map(|(number, label)| *label.sort_order.get_or_insert(f32::from(number))).collect();

    match (orders[..place].last().copied(), orders.get(place).copied()) {
        (low, None) => low.unwrap_or(0.0) + 1.0,
        (None, Some(high)) => high - 1.0,
        (Some(low), Some(high)) if low < low.midpoint(high) && low.midpoint(high) < high => low.midpoint(high),
        _ => {
            labels.iter_mut().for_each(|label| label.sort_order = None);
            sort_order_at(labels, place)
        }
    }
}

fn labels_of(ty: &mut TypeDescriptor) -> Result<&mut Vec<EnumLabel>, SqlError> {
    let name = ty.pg_type();
    match &mut ty.definition {
        TypeDefinition::Enum(labels) => Ok(labels),
        _ => Err(SqlError::new(code::WRONG_OBJECT_TYPE, format!("{name} is not an enum"))),
    }
}

fn place_of(labels: &[EnumLabel], wanted: &str) -> Result<usize, SqlError> {
    let missing =
        || SqlError::new(code::INVALID_PARAMETER_VALUE, format!("\"{wanted}\" is not an existing enum label"));
    labels.iter().position(|label| label.label == wanted).ok_or_else(missing)
}

fn check_is_new(labels: &[EnumLabel], label: &str) -> Result<(), SqlError> {
    match place_of(labels, label) {
        Ok(_) => Err(SqlError::new(code::DUPLICATE_OBJECT, format!("enum label \"{label}\" already exists"))),
        Err(_) => Ok(()),
    }
}

/// Checks a label's length, and the enum's number of labels.
pub(crate) fn check_label(label: &str, count: usize) -> Result<(), SqlError> {
    if count > LABELS_MAX {
        return Err(SqlError::new(
            code::PROGRAM_LIMIT_EXCEEDED,
            format!("an enum can have at most {LABELS_MAX} labels"),
        ));
    }
    if label.len() > LABEL_BYTES_MAX || label.contains('\0') {
        return Err(SqlError::new("42602", format!("invalid enum label \"{}\"", label.replace('\0', "")))
            .detail(format!("Labels must be {LABEL_BYTES_MAX} bytes or less.")));
    }
    Ok(())
}
