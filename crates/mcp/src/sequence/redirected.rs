//! A redirect that clients follow, and hardly notice.

use std::time::Instant;

use model::{CheckId, Severity, Step};

use super::Sequence;
use super::asking::More;
use crate::refusal;
use crate::reply::Reply;

impl Sequence {
    /// Goes on where a request that opens the probe is sent to ([`model::TargetUrl::redirected`]); `false` where
    /// that is not followed. It stays a finding, since not all clients follow.
    pub(super) fn is_redirected(&mut self, reply: &Reply, step: Step, now: Instant) -> bool {
        // Once: what is redirected again from there leads nowhere.
        let is_first = self.dialect.endpoint == *self.plan.url.as_url();
        if !(is_first && matches!(step, Step::Discover | Step::Initialize | Step::Stream)) {
            return false;
        }
        let (status, location) = (reply.head.status.as_u16(), reply.head.header("location"));
        let Some(endpoint) = self.plan.url.redirected(status, location) else {
            return false;
        };
        let detail = refusal::of_status(reply, self.situation(step)).detail;
        self.findings
            .violate_mildly(CheckId::HttpRedirect, Severity::Degrade, step, detail);
        self.dialect.endpoint = endpoint;
        self.release(now);
        self.again(More::Nothing);
        true
    }
}
