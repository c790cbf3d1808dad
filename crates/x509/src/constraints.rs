//! Checks the name constraints that webpki does not implement (RFC 5280 §4.2.1.10). It rejects a
//! chain that has a name of such a kind below the constraint, even if the name meets it.

use crate::der::{self, SEQUENCE};
use crate::names;
use crate::parts::{ALTERNATIVE_NAMES, NAME_CONSTRAINTS, Parts};
use crate::rewrite::Path;

/// The tags of `GeneralName` (RFC 5280 §4.2.1.6).
const EMAIL: u8 = 0x81;
const URI: u8 = 0x86;
const DIRECTORY_NAME: u8 = 0xa4;
/// The tag of `permittedSubtrees`.
const PERMITTED: u8 = 0xa0;
/// The object identifier of `emailAddress`, with its tag and length.
const EMAIL_ADDRESS: &[u8] = &[6, 9, 0x2a, 0x86, 0x48, 0x86, 0xf7, 0x0d, 1, 9, 1];

/// The tag of a name's kind, and its content.
type Name<'a> = (u8, &'a [u8]);

/// Removes the constraints of these kinds from each CA whose subordinate names all meet them.
/// Returns `true` if there were any.
pub(crate) fn remove_met(path: &mut Path<'_>) -> bool {
    let (leaf, sent) = (&path.leaf, path.intermediates.clone());
    let mut is_changed = false;
    for ca in path.roots.iter_mut().chain(&mut path.intermediates) {
        let Some(constraints) = ca.extension(NAME_CONSTRAINTS) else {
            continue;
        };
        let mut issuers = vec![ca.subject];
        while let Some(next) =
            (sent.iter()).find(|it| issuers.contains(&it.issuer) && !issuers.contains(&it.subject))
        {
            issuers.push(next.subject);
        }
        // The constraints apply to the leaf, and not to the CA itself.
        let below = sent.iter().filter(|it| issuers[1..].contains(&it.subject));
        let names: Option<Vec<_>> = below.chain([leaf]).map(names_of).collect();
        if let Some(rest) = names.and_then(|names| without_met(constraints, &names.concat())) {
            ca.set_extension(NAME_CONSTRAINTS, rest);
            is_changed = true;
        }
    }
    is_changed
}

/// Returns the subject, the email addresses in it, and the alternative names.
fn names_of<'a>(parts: &'a Parts<'_>) -> Option<Vec<Name<'a>>> {
    let mut names = vec![(DIRECTORY_NAME, parts.subject)];
    for address in names::attributes(parts.subject, EMAIL_ADDRESS) {
        names.push((EMAIL, der::content(address)?));
    }
    let listed = parts.extension(ALTERNATIVE_NAMES).map(der::members);
    for name in listed.unwrap_or(Some(Vec::new()))? {
        names.push((name[0], der::content(name)?));
    }
    Some(names)
}

/// Returns the constraints that remain for webpki, if there are others and all `names` meet those.
fn without_met(constraints: &[u8], names: &[Name<'_>]) -> Option<Vec<u8>> {
    let is_checked_here = |tag: u8| {
        [DIRECTORY_NAME, EMAIL, URI].contains(&tag) && names.iter().any(|(kind, _)| *kind == tag)
    };
    let (mut rest, mut is_constrained) = (Vec::new(), false);
    for list in der::members(constraints)? {
        let (mut bases, mut others) = (Vec::new(), Vec::new());
        for subtree in der::members(list)? {
            match der::members(subtree)?[..] {
                [base] if is_checked_here(base[0]) => bases.push((base[0], der::content(base)?)),
                _ => others.extend(subtree),
            }
        }
        for (kind, name) in names {
            let bases = bases.iter().filter(|(tag, _)| tag == kind);
            let found = bases.map(|(_, base)| is_within(*kind, name, base));
            let found: Vec<bool> = found.collect::<Option<_>>()?;
            if !found.is_empty() && found.contains(&true) != (list[0] == PERMITTED) {
                return None;
            }
        }
        is_constrained |= !bases.is_empty();
        if !others.is_empty() {
            rest.extend(der::element(list[0], &others));
        }
    }
    is_constrained.then(|| der::element(SEQUENCE, &rest))
}

/// Returns whether a name is in the subtree `base`, or `None` if either is malformed.
fn is_within(kind: u8, name: &[u8], base: &[u8]) -> Option<bool> {
    if kind == DIRECTORY_NAME {
        return Some(names::canonical(name)?.starts_with(&names::canonical(base)?));
    }
    let text = |bytes| std::str::from_utf8(bytes).ok().filter(|it| it.is_ascii());
    let (name, base) = (text(name)?, text(base)?);
    if kind == URI {
        let (_, rest) = name.split_once("://")?;
        let host = rest.split([':', '/']).next();
        let host = host.filter(|it| !it.is_empty() && !rest.contains('@'))?;
        return Some(is_host_within(host, base));
    }
    let (mailbox, host) = name.rsplit_once('@')?;
    Some(match base.rsplit_once('@') {
        Some((own, base)) => (own.is_empty() || own == mailbox) && host.eq_ignore_ascii_case(base),
        None => is_host_within(host, base),
    })
}

/// A base that starts with a dot stands for its subdomains, and any other for one host.
fn is_host_within(host: &str, base: &str) -> bool {
    let (host, base) = (host.to_ascii_lowercase(), base.to_ascii_lowercase());
    if base.starts_with('.') {
        host.ends_with(&base)
    } else {
        host == base
    }
}
