//! `--assert`, whose meaning depends on its position among the `--call` options.

use clap::{Arg, ArgAction, ArgMatches, Args, Command, FromArgMatches};
use model::expect::{Assertion, CallExpect};
use model::monitor::CallSpec;
use serde_json::{Value, json};

use super::args::UsageError;

const ID: &str = "assert";
const EXAMPLE: &str = r#"{"path":"$.structuredContent.status","equals":"ok"}"#;

/// Each assertion, with the index of the `--call` that precedes it.
#[derive(Debug, Default, PartialEq)]
pub(crate) struct Assertions(Vec<(Option<usize>, Assertion)>);

impl Assertions {
    /// Returns each assertion with the index of its call, given the number of calls.
    pub(crate) fn assign(&self, calls: usize) -> Result<Vec<(usize, &Assertion)>, UsageError> {
        let only = (calls == 1).then_some(0);
        let assigned = self.0.iter().map(|(preceding, assertion)| {
            let index = preceding.or(only).ok_or(UsageError::AssertWithoutCall)?;
            Ok((index, assertion))
        });
        assigned.collect()
    }
}

/// Returns the fields of a call that the command line can set.
pub(crate) fn call_fields(call: &CallSpec) -> Value {
    let mut fields = json!({ "name": call.name, "arguments": call.arguments });
    if !call.expect.assertions.is_empty() {
        fields["expect"] = json!({ "assert": call.expect.assertions });
    }
    fields
}

fn parse(text: &str) -> Result<Assertion, String> {
    let assertion: Assertion = model::fields::read_json_file(text)
        .map_err(|error| format!("{error}; use a value such as '{EXAMPLE}'"))?;

    let expect = CallExpect {
        assertions: vec![assertion.clone()],
        ..CallExpect::default()
    };
    expect
        .problems("")
        .pop()
        .map_or(Ok(assertion), |problem| Err(problem.detail))
}

impl Args for Assertions {
    fn augment_args(command: Command) -> Command {
        let help = format!(
            "Assertion on the result of the preceding or only call: `{EXAMPLE}`. Repeatable"
        );
        let arg = Arg::new(ID).long(ID).value_name("JSON").help(help);
        command.arg(arg.action(ArgAction::Append).value_parser(parse))
    }

    fn augment_args_for_update(command: Command) -> Command {
        Self::augment_args(command)
    }
}

impl FromArgMatches for Assertions {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, clap::Error> {
        let positions = |id| matches.indices_of(id).into_iter().flatten();
        let calls = positions(ID).map(|position| {
            let earlier = positions("call").filter(|call| *call < position);
            earlier.count().checked_sub(1)
        });

        let assertions = matches.get_many::<Assertion>(ID).into_iter().flatten();
        Ok(Self(calls.zip(assertions.cloned()).collect()))
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        *self = Self::from_arg_matches(matches)?;
        Ok(())
    }
}
