//! The arguments of the sweep, as SQL expressions.

use sql::types::{PgType, UserKind};

use crate::seeds;

/// Stands for the enum type that the setup creates.
pub const ENUM: PgType = PgType::User(UserKind::Enum, 0);

/// Large and extreme values of each type.
pub struct Samples {
    /// Stores the large values in tables, so that building them takes none of a call's allowance.
    pub setup: Vec<String>,
    large: Vec<(PgType, String)>,
    literals: Vec<(PgType, &'static str)>,
}

impl Samples {
    /// Reads the built-in tables.
    pub fn load() -> Samples {
        let mut setup =
            vec!["CREATE TYPE mood AS ENUM ('a', 'b')".to_owned(), "CREATE TYPE pair AS (a text, b int[])".to_owned()];
        let mut large = Vec::new();
        for (number, (ty, expression)) in seeds::by_type(include_str!("large.tsv")).into_iter().enumerate() {
            setup.push(format!("CREATE TABLE large_{number} AS SELECT {} AS v", cast(expression, ty)));
            large.push((ty, format!("(TABLE large_{number})")));
        }
        Samples { setup, large, literals: seeds::literals() }
    }

    /// The samples of a type. The first is a large one, if the type has any.
    pub fn of(&self, ty: PgType) -> Vec<String> {
        if ty == ENUM {
            return vec!["'a'::mood".to_owned()];
        }
        if ty == PgType::Record {
            let nested = format!("{}repeat('\"', 100000){}", "ROW(".repeat(11), ")".repeat(11));
            return vec!["ROW(repeat('a', 250000), NULL)::pair".to_owned(), nested];
        }

        let mut samples = Vec::new();
        if let Some(element) = ty.element().filter(|_| !ty.is_vector()) {
            let ordinary = self.small(element).into_iter().next();
            samples.extend(ordinary.map(|value| format!("array_fill({value}, ARRAY[20000])")));
            samples.push(cast("'{}'", ty));
        }
        samples.extend(self.large.iter().filter(|(own, _)| *own == ty).map(|(_, sample)| sample.clone()));
        samples.extend(self.small(ty));
        samples
    }

    /// The literals of a type.
    pub fn small(&self, ty: PgType) -> Vec<String> {
        let literals = self.literals.iter().filter(|(own, _)| *own == ty);
        literals.map(|(_, text)| cast(&format!("$v${text}$v$"), ty)).collect()
    }

    /// The definitions of the large values that a statement uses.
    pub fn definitions(&self, statement: &str) -> Vec<&str> {
        let is_used =
            |definition: &str| definition.split(' ').nth(2).is_some_and(|name| statement.contains(&format!("{name})")));
        self.setup.iter().map(String::as_str).filter(|definition| is_used(definition)).collect()
    }
}

/// A cast to a type without a modifier.
pub fn cast(expression: &str, ty: PgType) -> String {
    format!("({expression})::\"{}\"", ty.typname())
}
