//! Distinguishes an authorization server that is down from one that only this client cannot use.

use model::report::AuthStep;
use model::{Class, Reason};

use crate::net::{Net, Response};
use crate::token::{ends_login, oauth_error};

/// Returns why the latest attempt of `net` to obtain a token failed with `reason`. A limit of this
/// client has its own reason, and a refusal that a proxy may have sent is `Forbidden`.
#[must_use]
pub fn failure_cause(net: &Net, reason: Reason) -> Reason {
    // A proxy that has lost its own network reports every server as unreachable.
    let is_unanswered = net
        .responses()
        .iter()
        .all(|response| response.answer.is_err());
    let is_refusal = is_unanswered && net.has_egress_proxy();
    let cause = local_cause(net.responses()).or(is_refusal.then_some(Reason::Forbidden));
    cause
        .filter(|_| reason == Reason::AuthServerDown)
        .unwrap_or(reason)
}

/// Returns whether the latest response of `net` is an OAuth error that does not end a login. A proxy
/// may answer `invalid_request` while the provider behind it is down.
#[must_use]
pub fn may_error_pass(net: &Net) -> bool {
    let Some(Ok(answer)) = net.responses().last().map(|response| &response.answer) else {
        return false;
    };
    let json = serde_json::from_slice(&answer.body).unwrap_or_default();
    oauth_error(answer.status, &json).is_some_and(|error| !ends_login(error))
}

fn local_cause(responses: &[Response]) -> Option<Reason> {
    let own_limit = |response: &Response| {
        let reason = response.answer.as_ref().err()?.reason;
        (reason.class() == Class::Ours).then_some(reason)
    };
    let last = responses.last()?;
    if last.step != AuthStep::Token {
        let steps = [AuthStep::ResourceMetadata, AuthStep::ServerMetadata];
        let discovery = responses
            .iter()
            .rev()
            .take_while(|it| steps.contains(&it.step));
        return discovery.filter_map(own_limit).last();
    }
    let Ok(answer) = &last.answer else {
        return own_limit(last);
    };
    let json = serde_json::from_slice(&answer.body).unwrap_or_default();
    let is_refusal = matches!(answer.status, 400 | 401 | 403);
    (is_refusal && oauth_error(answer.status, &json).is_none()).then_some(Reason::Forbidden)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Answer, Fault};

    #[test]
    fn cause_follows_the_response_and_not_its_words() {
        use AuthStep::{ServerMetadata, Token};
        use Reason::{DnsBlockedAddr, Forbidden, ProxyFailed, TcpRefused};
        let down = r#"{"error":"server_error","error_description":"proxy_failed"}"#;
        for (step, result, expected) in [
            (Token, Ok((403, "<html>")), Some(Forbidden)),
            (Token, Ok((400, down)), None),
            (Token, Ok((503, "")), None),
            (Token, Err(TcpRefused), None),
            (Token, Err(ProxyFailed), Some(ProxyFailed)),
            (ServerMetadata, Ok((403, "")), None),
            (ServerMetadata, Err(DnsBlockedAddr), Some(DnsBlockedAddr)),
        ] {
            let answer = result.map(|(status, body)| Answer {
                status,
                body: body.into(),
                challenges: Vec::new(),
                address: None,
                life: None,
                location: None,
                session: None,
            });
            let answer = answer.map_err(|reason| Fault {
                reason,
                detail: String::new(),
            });
            let url = "https://issuer.example/".parse().unwrap();
            assert_eq!(
                local_cause(&[Response {
                    step,
                    url,
                    answer,
                    limit: crate::net::RateLimit::default()
                }]),
                expected,
                "{result:?}"
            );
        }
    }
}
