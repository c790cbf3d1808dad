//! Parses a JSONPath query (RFC 9535 Appendix A) in one pass, without backtracking.

use serde_json::{Number, Value};

use super::syntax::{Expression, Operand, Operator, Query, Segment, Selector, Slice};

/// The largest index (§2.1).
const MAX_INTEGER: u64 = (1 << 53) - 1;
const BLANKS: [char; 4] = [' ', '\t', '\n', '\r'];
/// An operator precedes those that are its prefixes.
const OPERATORS: [(&str, Operator); 6] = [
    ("==", Operator::Equal),
    ("!=", Operator::NotEqual),
    ("<=", Operator::LessOrEqual),
    (">=", Operator::GreaterOrEqual),
    ("<", Operator::Less),
    (">", Operator::Greater),
];
const KEYWORDS: [(&str, Value); 3] = [
    ("true", Value::Bool(true)),
    ("false", Value::Bool(false)),
    ("null", Value::Null),
];

#[derive(Debug, thiserror::Error)]
#[error("expected {expected} at character {position}")]
pub(super) struct SyntaxError {
    expected: &'static str,
    /// Counts from 1.
    position: usize,
}

type Parsed<T> = Result<T, SyntaxError>;

/// Parses a whole query. The caller limits its length, and with that the depth of recursion.
pub(super) fn path(text: &str) -> Parsed<Vec<Segment>> {
    let mut parser = Parser { text, rest: text };
    parser.require("$", "`$`")?;
    let segments = parser.segments()?;
    if !parser.rest.is_empty() {
        return Err(parser.error("`.` or `[`"));
    }
    Ok(segments)
}

struct Parser<'a> {
    text: &'a str,
    rest: &'a str,
}

/// Tokens.
impl<'a> Parser<'a> {
    fn error(&self, expected: &'static str) -> SyntaxError {
        let read = &self.text[..self.text.len() - self.rest.len()];
        SyntaxError {
            expected,
            position: read.chars().count() + 1,
        }
    }

    fn eat(&mut self, token: &str) -> bool {
        let rest = self.rest.strip_prefix(token);
        self.rest = rest.unwrap_or(self.rest);
        rest.is_some()
    }

    /// Like [`Self::eat`], with the blanks around the token. Leaves them if another token follows.
    fn eat_spaced(&mut self, token: &str) -> bool {
        let rest = self.rest.trim_start_matches(BLANKS).strip_prefix(token);
        self.rest = rest.map_or(self.rest, |rest| rest.trim_start_matches(BLANKS));
        rest.is_some()
    }

    fn require(&mut self, token: &str, expected: &'static str) -> Parsed<()> {
        if !self.eat(token) {
            return Err(self.error(expected));
        }
        Ok(())
    }

    fn skip_blanks(&mut self) {
        self.rest = self.rest.trim_start_matches(BLANKS);
    }

    fn take_while(&mut self, is_part: impl Fn(char) -> bool) -> &'a str {
        let length = self.rest.len() - self.rest.trim_start_matches(is_part).len();
        let (token, rest) = self.rest.split_at(length);
        self.rest = rest;
        token
    }

    fn next_char(&mut self) -> Option<char> {
        let next = self.rest.chars().next()?;
        self.rest = &self.rest[next.len_utf8()..];
        Some(next)
    }

    fn integer(&mut self) -> Parsed<Option<i64>> {
        let token = self.take_while(|next| next.is_ascii_digit() || next == '-');
        if token.is_empty() {
            return Ok(None);
        }

        // The comparison rejects `-0` and leading zeros.
        match token.parse::<i64>() {
            Ok(value) if value.unsigned_abs() <= MAX_INTEGER && value.to_string() == token => {
                Ok(Some(value))
            }
            Ok(_) | Err(_) => Err(self.error("an integer without leading zeros, below 2^53")),
        }
    }

    fn string(&mut self) -> Parsed<Option<String>> {
        let quote = if self.eat("'") {
            '\''
        } else if self.eat("\"") {
            '"'
        } else {
            return Ok(None);
        };

        let mut text = String::new();
        loop {
            match self.next_char() {
                Some(next) if next == quote => return Ok(Some(text)),
                Some('\\') => match self.escaped(quote) {
                    Some(escaped) => text.push(escaped),
                    None => return Err(self.error("an escape such as \\n or \\u00e9")),
                },
                Some(next) if next >= ' ' => text.push(next),
                Some(_) | None => return Err(self.error("a closing quote")),
            }
        }
    }

    fn escaped(&mut self, quote: char) -> Option<char> {
        match self.next_char()? {
            'b' => Some('\u{8}'),
            'f' => Some('\u{c}'),
            'n' => Some('\n'),
            'r' => Some('\r'),
            't' => Some('\t'),
            'u' => {
                let mut units = vec![self.code_unit()?];
                if (0xD800..0xDC00).contains(&units[0]) && self.eat("\\u") {
                    units.push(self.code_unit()?);
                }
                char::decode_utf16(units).next()?.ok()
            }
            other => ['/', '\\', quote].contains(&other).then_some(other),
        }
    }

    fn code_unit(&mut self) -> Option<u16> {
        let mut unit = 0;
        for _ in 0..4 {
            unit = unit * 16 + self.next_char()?.to_digit(16)?;
        }
        u16::try_from(unit).ok()
    }
}

/// Segments and selectors.
impl Parser<'_> {
    fn segments(&mut self) -> Parsed<Vec<Segment>> {
        let mut segments = Vec::new();
        loop {
            // The RFC also allows blanks before `..`, but an agent of release 0.10.0 does not.
            let is_descendant = self.eat("..");
            let next = self.rest.trim_start_matches(BLANKS);
            if !is_descendant {
                if !next.starts_with(['.', '[']) {
                    return Ok(segments);
                }
                self.rest = next;
            }

            let selectors = if self.eat("[") {
                self.bracketed_selectors()?
            } else {
                if !is_descendant {
                    self.require(".", "`.`")?;
                }
                vec![self.shorthand()?]
            };
            segments.push(Segment {
                is_descendant,
                selectors,
            });
        }
    }

    fn shorthand(&mut self) -> Parsed<Selector> {
        if self.eat("*") {
            return Ok(Selector::Wildcard);
        }

        let is_first = |next: char| next.is_ascii_alphabetic() || next == '_' || !next.is_ascii();
        if !self.rest.starts_with(is_first) {
            return Err(self.error("`*`, or a name that starts with a letter or `_`"));
        }
        let name = self.take_while(|next| is_first(next) || next.is_ascii_digit());
        Ok(Selector::Name(name.to_owned()))
    }

    fn bracketed_selectors(&mut self) -> Parsed<Vec<Selector>> {
        self.skip_blanks();
        let mut selectors = vec![self.selector()?];
        while self.eat_spaced(",") {
            selectors.push(self.selector()?);
        }

        self.skip_blanks();
        self.require("]", "`]`")?;
        Ok(selectors)
    }

    fn selector(&mut self) -> Parsed<Selector> {
        if self.eat("*") {
            return Ok(Selector::Wildcard);
        }
        if self.eat("?") {
            self.skip_blanks();
            return Ok(Selector::Filter(self.disjunction()?));
        }
        if let Some(name) = self.string()? {
            return Ok(Selector::Name(name));
        }

        let start = self.integer()?;
        if !self.eat_spaced(":") {
            let missing = || self.error("a quoted name, an index, a slice, `*` or a filter");
            return start.map(Selector::Index).ok_or_else(missing);
        }
        let end = self.integer()?;
        let step = if self.eat_spaced(":") {
            self.integer()?
        } else {
            None
        };
        Ok(Selector::Slice(Slice {
            start,
            end,
            step: step.unwrap_or(1),
        }))
    }
}

/// Filters.
impl Parser<'_> {
    fn disjunction(&mut self) -> Parsed<Expression> {
        let mut terms = vec![self.conjunction()?];
        while self.eat_spaced("||") {
            terms.push(self.conjunction()?);
        }
        Ok(joined(terms, Expression::Or))
    }

    fn conjunction(&mut self) -> Parsed<Expression> {
        let mut terms = vec![self.term()?];
        while self.eat_spaced("&&") {
            terms.push(self.term()?);
        }
        Ok(joined(terms, Expression::And))
    }

    fn term(&mut self) -> Parsed<Expression> {
        if self.eat("!") {
            self.skip_blanks();
            let negated = match self.query()? {
                Some(query) => Expression::Exists(query),
                None => self.parenthesized()?,
            };
            return Ok(Expression::Not(Box::new(negated)));
        }
        if self.rest.starts_with('(') {
            return self.parenthesized();
        }
        self.comparison_or_test()
    }

    fn parenthesized(&mut self) -> Parsed<Expression> {
        self.require("(", "`(`, `@` or `$`")?;
        self.skip_blanks();
        let inner = self.disjunction()?;
        self.skip_blanks();
        self.require(")", "`)`")?;
        Ok(inner)
    }

    fn comparison_or_test(&mut self) -> Parsed<Expression> {
        let (left, operator) = match self.query()? {
            Some(query) => match self.operator() {
                Some(operator) => (self.singular(query)?, operator),
                None => return Ok(Expression::Exists(query)),
            },
            None => {
                let left = self.operand()?;
                let operator = self.operator();
                (left, operator.ok_or_else(|| self.error("a comparison"))?)
            }
        };

        let right = self.operand()?;
        Ok(Expression::Comparison(Box::new((left, operator, right))))
    }

    fn operator(&mut self) -> Option<Operator> {
        let mut operators = OPERATORS.into_iter();
        let (_, operator) = operators.find(|(token, _)| self.eat_spaced(token))?;
        Some(operator)
    }

    fn query(&mut self) -> Parsed<Option<Query>> {
        let is_relative = self.eat("@");
        if !is_relative && !self.eat("$") {
            return Ok(None);
        }
        Ok(Some(Query {
            is_relative,
            segments: self.segments()?,
        }))
    }

    fn singular(&self, query: Query) -> Parsed<Operand> {
        if !query.is_singular() {
            return Err(self.error("a query with only single names and indexes"));
        }
        Ok(Operand::Value(query))
    }

    fn operand(&mut self) -> Parsed<Operand> {
        if let Some(query) = self.query()? {
            return self.singular(query);
        }
        if let Some(text) = self.string()? {
            return Ok(Operand::Literal(text.into()));
        }
        if let Some((_, value)) = KEYWORDS.into_iter().find(|(word, _)| self.eat(word)) {
            return Ok(Operand::Literal(value));
        }
        if let Some(function) = self.function()? {
            return Ok(function);
        }

        let token = self.take_while(|next| next.is_ascii_digit() || "+-.eE".contains(next));
        match token.parse::<Number>() {
            Ok(number) => Ok(Operand::Literal(number.into())),
            Err(_) => Err(self.error("a value, a query, length(), count() or value()")),
        }
    }

    fn function(&mut self) -> Parsed<Option<Operand>> {
        let function = if self.eat("length(") {
            self.skip_blanks();
            Operand::Length(Box::new(self.operand()?))
        } else if self.eat("count(") {
            Operand::Count(self.query_argument()?)
        } else if self.eat("value(") {
            Operand::Value(self.query_argument()?)
        } else {
            return Ok(None);
        };

        self.skip_blanks();
        self.require(")", "`)`")?;
        Ok(Some(function))
    }

    fn query_argument(&mut self) -> Parsed<Query> {
        self.skip_blanks();
        self.query()?.ok_or_else(|| self.error("`@` or `$`"))
    }
}

/// Joins terms. A single term stays as it is, so that it costs no additional step.
fn joined(terms: Vec<Expression>, join: fn(Vec<Expression>) -> Expression) -> Expression {
    match <[Expression; 1]>::try_from(terms) {
        Ok([only]) => only,
        Err(terms) => join(terms),
    }
}
