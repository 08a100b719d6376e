//! Expands a grammar into the program of a seed.

use anyhow::{Context, Result, bail, ensure};
use clap::ValueEnum;
use clock::Random;

use super::grammar::{Alternative, Grammar, Part};
use super::outcome::RowOrder;
use super::step::Step;

/// Choices that are nested deeper than this take their first alternative, which ends recursion.
const RANDOM_DEPTH: usize = 16;
const MAX_DEPTH: usize = 64;
const MAX_DISTINCT_DRAWS: usize = 100;

/// The major version of PostgreSQL that a program is written for.
#[derive(Clone, Copy, Debug, PartialEq, ValueEnum)]
pub(crate) enum Version {
    #[value(name = "15")]
    Postgres15,
    #[value(name = "18")]
    Postgres18,
}

/// Expands the rule `program`. The variable `ordered` tells the grammar whether row order must be specified, `pg18`
/// whether it may use the SQL of PostgreSQL 16 to 18, and `published` whether pgoutput messages are compared.
pub(super) fn generate(
    grammar: &Grammar,
    seed: u64,
    order: RowOrder,
    version: Version,
    is_published: bool,
) -> Result<Vec<Step>> {
    let mut generator = Generator {
        grammar,
        random: Random::from_seed(seed),
        variables: Vec::new(),
        steps: Vec::new(),
        current: Step::default(),
    };
    if order == RowOrder::Specified {
        generator.variables.push(("ordered", "on".to_owned()));
    }
    if version == Version::Postgres18 {
        generator.variables.push(("pg18", "on".to_owned()));
    }
    if is_published {
        generator.variables.push(("published", "on".to_owned()));
    }

    generator.expand_reference("program", 0)?;
    generator.end_step();
    Ok(generator.steps)
}

struct Generator<'a> {
    grammar: &'a Grammar,
    random: Random,
    /// Innermost last. A binding is visible to the rest of its template, and to the rules expanded from there.
    variables: Vec<(&'a str, String)>,
    steps: Vec<Step>,
    current: Step,
}

impl<'a> Generator<'a> {
    fn expand(&mut self, template: &'a [Part], depth: usize) -> Result<()> {
        let outer_variables = self.variables.len();
        for part in template {
            match part {
                Part::Text(text) if self.current.sql.ends_with(' ') => self.current.sql += text.trim_start(),
                Part::Text(text) => self.current.sql += text,
                Part::EndOfStep => self.end_step(),
                Part::Reference(name) => self.expand_reference(name, depth)?,
                Part::Choice(alternatives) => self.expand_choice(alternatives, depth)?,
                Part::Number(low, high) => self.current.sql += &self.random.range(*low, high + 1).to_string(),
                Part::Repeat(count, body) => (0..*count).try_for_each(|_| self.expand(body, depth))?,
                Part::Quote(body) => {
                    let text = self.render(body, depth)?;
                    self.current.sql += &format!("'{}'", text.replace('\'', "''"));
                }
                Part::Bind { name, is_distinct, value } => self.bind(name, *is_distinct, value, depth)?,
            }
        }

        self.variables.truncate(outer_variables);
        Ok(())
    }

    fn expand_reference(&mut self, name: &str, depth: usize) -> Result<()> {
        if let Some(value) = self.variable(name).map(str::to_owned) {
            self.current.sql += &value;
            return Ok(());
        }

        let alternatives = self.grammar.rules.get(name).with_context(|| format!("no rule or variable {name}"))?;
        self.expand_choice(alternatives, depth).with_context(|| format!("in rule {name}"))
    }

    fn expand_choice(&mut self, alternatives: &'a [Alternative], depth: usize) -> Result<()> {
        ensure!(depth < MAX_DEPTH, "the first alternative of a rule must not be recursive");
        let allowed: Vec<_> = alternatives.iter().filter(|alternative| self.allows(alternative)).collect();
        let first = *allowed.first().context("the guards exclude every alternative")?;
        if depth >= RANDOM_DEPTH {
            return self.expand(&first.template, depth + 1);
        }

        let finished_steps = self.steps.len();
        let start = self.current.sql.len();
        let chosen = self.draw(&allowed);
        self.expand(&allowed[chosen].template, depth + 1)?;

        if chosen > 0 && self.steps.len() == finished_steps {
            let range = start..self.current.sql.len();
            let simplest = self.render(&first.template, RANDOM_DEPTH)?;
            if simplest.len() < range.len() {
                self.current.simplifications.push((range, simplest));
            }
        }
        Ok(())
    }

    /// The index of an alternative, drawn by weight.
    fn draw(&self, alternatives: &[&Alternative]) -> usize {
        let ticket = self.random.range(0, alternatives.iter().map(|alternative| alternative.weight).sum());
        let mut total = 0;
        let holds_ticket = |alternative: &&Alternative| {
            total += alternative.weight;
            ticket < total
        };
        alternatives.iter().position(holds_ticket).unwrap_or(0)
    }

    fn bind(&mut self, name: &'a str, is_distinct: bool, template: &'a [Part], depth: usize) -> Result<()> {
        for _ in 0..MAX_DISTINCT_DRAWS {
            let value = self.render(template, depth)?;
            if !is_distinct || self.variables.iter().all(|(_, other)| *other != value) {
                self.variables.push((name, value));
                return Ok(());
            }
        }
        bail!("found no distinct value for {name}")
    }

    /// Expands a template to text, without adding to the program.
    fn render(&mut self, template: &'a [Part], depth: usize) -> Result<String> {
        let finished_steps = self.steps.len();
        let outer = std::mem::take(&mut self.current);
        self.expand(template, depth)?;
        ensure!(self.steps.len() == finished_steps, "a step ends inside a value or a simplification");
        Ok(std::mem::replace(&mut self.current, outer).sql)
    }

    fn allows(&self, alternative: &Alternative) -> bool {
        let is_set = |name: &str| self.variable(name).is_some_and(|value| !value.is_empty());
        alternative.guards.iter().all(|guard| is_set(guard.trim_start_matches('!')) != guard.starts_with('!'))
    }

    fn variable(&self, name: &str) -> Option<&str> {
        self.variables.iter().rfind(|(bound, _)| *bound == name).map(|(_, value)| value.as_str())
    }

    fn end_step(&mut self) {
        if !self.current.sql.trim().is_empty() {
            self.steps.push(std::mem::take(&mut self.current));
        }
    }
}
