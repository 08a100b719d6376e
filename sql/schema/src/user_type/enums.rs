//! The labels of enums.

use std::collections::BTreeSet;
use std::sync::Arc;

use sql_catalog::pg_catalog::Context;
use sql_catalog::{Descriptor, EnumLabel, TypeDefinition, TypeDescriptor};
use sql_error::{SqlError, code};

use super::alter::Alteration;
use super::expressions::{respell_literal, texts, verify};
use crate::context::Ddl;

/// The most bytes of a label, which `pg_enum` shows as a name.
const LABEL_BYTES_MAX: usize = 63;
/// The most labels of an enum. Each table that uses it has a copy of them all.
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

impl Alteration {
    /// Adds a label next to another, or at the end. No key of another label changes.
    pub fn add_label(&mut self, id: u32, label: &str, is_before: bool, neighbor: Option<&str>) -> Result<(), SqlError> {
        let labels = labels_of(&mut self.ty)?;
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

    /// Renames a label, in the defaults and checks that spell it too.
    pub fn rename_label(&mut self, old: &str, new: &str) -> Result<(), SqlError> {
        let mut with_both = self.ty.clone();
        let labels = labels_of(&mut self.ty)?;
        check_label(new, labels.len())?;
        let place = place_of(labels, old)?;
        check_is_new(labels, new)?;
        labels[place].label = new.to_owned();
        labels_of(&mut with_both)?.insert(place, labels[place].clone());
        let mut session = (*self.context.session).clone();
        Arc::make_mut(&mut session.types.user_types).insert(with_both.id, with_both.user_type());
        let with_both = Context { catalog: self.context.catalog.clone(), session: Arc::new(session) };
        self.dependents.iter_mut().try_for_each(|object| respell_label(object, [old, new], [&self.context, &with_both]))
    }
}

/// Changes the literals that are read as the old label, and no others that happen to spell it. Only binding tells them apart: a literal
/// is of the enum if, spelled anew, it binds with both labels and not with the old one alone.
fn respell_label(
    object: &mut Descriptor,
    [old, new]: [&str; 2],
    [with_old, with_both]: [&Context; 2],
) -> Result<(), SqlError> {
    let mut original = object.clone();
    for at in 0..texts(object).len() {
        let (text, mut kept) = (texts(&mut original)[at].clone(), 0);
        for place in 0.. {
            let Some(respelled) = respell_literal(&text, old, place, new)? else { break };
            let mut trial = original.clone();
            *texts(&mut trial)[at] = respelled;
            let changed = texts(object).swap_remove(at);
            match verify(&trial, with_old).is_err() && verify(&trial, with_both).is_ok() {
                true => *changed = respell_literal(changed, old, kept, new)?.unwrap_or_else(|| changed.clone()),
                false => kept += 1,
            }
        }
    }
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

/// Whether a label can be one of so many.
fn check_label(label: &str, count: usize) -> Result<(), SqlError> {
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
