//! The decisions of a login check that runs by default, and so must cost a server without OAuth little.

use std::time::Duration;

use tokio::time::Instant;
use url::Url;

use super::{CheckedLogin, LoginCheck, MAX_FACTS, oauth_fact};
use crate::discovery::Challenge;
use crate::place;

/// How often the well-known URLs are searched behind a Bearer challenge that names no metadata.
const SEARCH_INTERVAL: Duration = Duration::from_hours(6);

impl LoginCheck {
    /// Returns whether a 401 with these `WWW-Authenticate` values is to be followed now.
    #[must_use]
    pub fn is_advertised(&self, target: &Url, challenges: &[String]) -> bool {
        let target = place::shown(target);
        if Challenge::read(challenges).resource_metadata.is_some()
            || self.memory.has(&oauth_fact(&target))
        {
            return true;
        }
        if model::challenge::bearer(challenges.iter().map(String::as_str)).is_none() {
            return false;
        }

        let (mut searched_at, now) = (self.memory.searched_at.lock(), Instant::now());
        let is_recent = |at: &Instant| now < *at + SEARCH_INTERVAL;
        if searched_at.get(&target).is_some_and(is_recent) {
            return false;
        }
        if searched_at.len() >= MAX_FACTS {
            searched_at.retain(|_, at| is_recent(at));
        }
        searched_at.insert(target, now);
        true
    }

    /// Records a check, and returns whether the target's login fails for users. A check that the issuer
    /// has refused shows neither a failure nor its end.
    #[must_use]
    pub fn is_failing(&self, target: &Url, checked: &CheckedLogin) -> bool {
        let fact = oauth_fact(&place::shown(target));
        let mut failing = self.memory.failing.lock();
        match &checked.failure {
            None => {
                failing.remove(&fact);
                false
            }
            Some(failure) if failure.affects_users() => {
                if failing.len() < MAX_FACTS {
                    failing.insert(fact);
                }
                true
            }
            Some(_) => failing.contains(&fact),
        }
    }
}
