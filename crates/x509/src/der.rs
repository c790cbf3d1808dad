//! Splits and joins DER elements (ITU-T X.690).

use x509_parser::asn1_rs::{Any, FromDer as _};

pub(crate) const OID: u8 = 0x06;
pub(crate) const SEQUENCE: u8 = 0x30;

/// Returns the content of `element`, which must be exactly one element.
pub(crate) fn content(element: &[u8]) -> Option<&[u8]> {
    let (rest, any) = Any::from_der(element).ok()?;
    rest.is_empty().then_some(any.data)
}

/// Returns the members of a constructed element, each with its tag and length.
pub(crate) fn members(element: &[u8]) -> Option<Vec<&[u8]>> {
    let (mut unread, mut members) = (content(element)?, Vec::new());
    while !unread.is_empty() {
        let (rest, _) = Any::from_der(unread).ok()?;
        members.push(&unread[..unread.len() - rest.len()]);
        unread = rest;
    }
    Some(members)
}

/// Encodes an element.
pub(crate) fn element(tag: u8, content: &[u8]) -> Vec<u8> {
    let length = content.len().to_be_bytes();
    let digits = &length[length.iter().take_while(|byte| **byte == 0).count()..];
    let mut encoded = vec![tag];
    if let Ok(short @ ..0x80) = u8::try_from(content.len()) {
        encoded.push(short);
    } else {
        encoded.push(0x80 | digits.len().to_be_bytes()[length.len() - 1]);
        encoded.extend(digits);
    }
    encoded.extend(content);
    encoded
}

#[cfg(test)]
mod tests {
    use super::*;

    /// X.690 §8.1.3.4 and §8.1.3.5 give the encodings of the lengths 38 and 201.
    #[test]
    fn lengths_use_the_shortest_form() {
        for (length, head) in [
            (0, &[4, 0][..]),
            (38, &[4, 0x26]),
            (201, &[4, 0x81, 0xc9]),
            (256, &[4, 0x82, 1, 0]),
        ] {
            let encoded = element(4, &vec![7; length]);
            assert_eq!(&encoded[..head.len()], head);
            assert_eq!(content(&encoded).map(<[u8]>::len), Some(length));
        }
    }
}
