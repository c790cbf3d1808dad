//! Calls the path validation of AWS-LC. No pointer outlives a call or leaves its thread.

#![expect(unsafe_code, reason = "aws-lc-rs has no interface to X.509")]

use std::cell::RefCell;
use std::ffi::{CStr, c_int, c_ulong};
use std::ptr::null_mut;

use aws_lc_sys as sys;

/// An `X509_V_ERR_*` code, and the position in the path of the certificate that it is about.
pub(crate) type Fault = (c_int, usize);

/// The result of a validation. The path is valid only if that is complete and found no fault.
pub(crate) struct Validation<'a> {
    /// The path from the leaf upwards, as far as it could be built.
    pub(crate) path: Vec<&'a [u8]>,
    pub(crate) faults: Vec<Fault>,
    /// The fault at which the validation was abandoned.
    pub(crate) fatal: Option<Fault>,
}

thread_local! {
    /// The faults of the running validation.
    static FAULTS: RefCell<Vec<Fault>> = const { RefCell::new(Vec::new()) };
}

/// A pointer that is not null, and the function that releases it.
struct Owned<T>(*mut T, unsafe extern "C" fn(*mut T));

impl<T> Owned<T> {
    /// # Safety
    /// `pointer` must be null, or a reference that the caller owns and `free` releases.
    unsafe fn new(pointer: *mut T, free: unsafe extern "C" fn(*mut T)) -> Option<Self> {
        (!pointer.is_null()).then(|| Self(pointer, free))
    }
}

impl<T> Drop for Owned<T> {
    fn drop(&mut self) {
        // SAFETY: See `new`. The error queue belongs to this thread, and nobody reads it.
        unsafe {
            (self.1)(self.0);
            sys::ERR_clear_error();
        }
    }
}

fn parse(der: &[u8]) -> Option<(&[u8], Owned<sys::X509>)> {
    let (mut start, length) = (der.as_ptr(), der.len().try_into().ok()?);
    // SAFETY: `d2i_X509` reads at most `length` bytes, copies them and returns a new certificate.
    let parsed = unsafe {
        Owned::new(
            sys::d2i_X509(null_mut(), &raw mut start, length),
            sys::X509_free,
        )
    };
    Some((der, parsed?))
}

/// # Safety
/// `context` must be initialised.
unsafe fn latest_fault(context: *mut sys::X509_STORE_CTX) -> Fault {
    // SAFETY: Both functions only read a field.
    let (code, depth) = unsafe {
        (
            sys::X509_STORE_CTX_get_error(context),
            sys::X509_STORE_CTX_get_error_depth(context),
        )
    };
    (code, depth.try_into().unwrap_or(0))
}

/// Records a fault and lets the validation continue, so that a harmless one cannot hide another.
unsafe extern "C" fn record(is_ok: c_int, context: *mut sys::X509_STORE_CTX) -> c_int {
    if is_ok != 1 {
        // SAFETY: AWS-LC passes the context that it is validating.
        FAULTS.with_borrow_mut(|faults| faults.push(unsafe { latest_fault(context) }));
    }
    1
}

/// Validates a server's certificate at `now`, in seconds since the Unix epoch. With `is_partial`, the
/// path may end at a trusted certificate that is no root. Returns `None` if `leaf` cannot be parsed.
pub(crate) fn validate<'a>(
    leaf: &'a [u8],
    sent: &[&'a [u8]],
    trusted: &[&'a [u8]],
    is_partial: bool,
    constrains_common_names: bool,
    now: i64,
) -> Option<Validation<'a>> {
    let leaf = parse(leaf)?;
    let [sent, trusted] =
        [sent, trusted].map(|all| Vec::from_iter(all.iter().filter_map(|it| parse(it))));
    let partial = if is_partial {
        sys::X509_V_FLAG_PARTIAL_CHAIN
    } else {
        0
    };
    let flags = c_ulong::try_from(partial | sys::X509_V_FLAG_TRUSTED_FIRST).ok()?;
    // SAFETY: Every pointer comes from an `Owned` or from `context`. The context borrows the store, the
    // stack and the leaf, and the stack borrows `sent`. Each is declared after what it borrows, and so is
    // dropped before it. `OPENSSL_sk_num` returns 0 for a null chain.
    unsafe {
        let store = Owned::new(sys::X509_STORE_new(), sys::X509_STORE_free)?;
        let stack = Owned::new(sys::OPENSSL_sk_new_null(), sys::OPENSSL_sk_free)?;
        let context = Owned::new(sys::X509_STORE_CTX_new(), sys::X509_STORE_CTX_free)?;
        let is_ready = trusted
            .iter()
            .all(|(_, it)| sys::X509_STORE_add_cert(store.0, it.0) == 1)
            && sent
                .iter()
                .all(|(_, it)| sys::OPENSSL_sk_push(stack.0, it.0.cast()) != 0)
            && sys::X509_STORE_CTX_init(context.0, store.0, leaf.1.0, stack.0.cast()) == 1
            && sys::X509_STORE_CTX_set_purpose(context.0, sys::X509_PURPOSE_SSL_SERVER) == 1;
        if !is_ready {
            return None;
        }
        sys::X509_STORE_CTX_set_flags(context.0, flags);
        if !constrains_common_names {
            let flag = sys::X509_CHECK_FLAG_NEVER_CHECK_SUBJECT.unsigned_abs();
            sys::X509_VERIFY_PARAM_set_hostflags(sys::X509_STORE_CTX_get0_param(context.0), flag);
        }
        sys::X509_STORE_CTX_set_time_posix(context.0, 0, now);
        sys::X509_STORE_CTX_set_verify_cb(context.0, Some(record));
        let fatal = (sys::X509_verify_cert(context.0) != 1).then(|| latest_fault(context.0));
        let faults = FAULTS.take();
        let chain = sys::X509_STORE_CTX_get0_chain(context.0).cast();
        let path = (0..sys::OPENSSL_sk_num(chain)).map(|index| {
            let pointer = sys::OPENSSL_sk_value(chain, index).cast();
            let mut known = [&leaf].into_iter().chain(&sent).chain(&trusted);
            known.find(|(_, it)| it.0 == pointer).map(|(der, _)| *der)
        });
        let path = path.collect::<Option<_>>()?;
        Some(Validation {
            path,
            faults,
            fatal,
        })
    }
}

/// Returns whether the key of `issuer` has signed `subject`.
pub(crate) fn is_signed_by(subject: &[u8], issuer: &[u8]) -> bool {
    let (Some((_, subject)), Some((_, issuer))) = (parse(subject), parse(issuer)) else {
        return false;
    };
    // SAFETY: `issuer` owns the key, which is null if its type is unknown.
    unsafe {
        let key = sys::X509_get0_pubkey(issuer.0);
        !key.is_null() && sys::X509_verify(subject.0, key) == 1
    }
}

/// Returns OpenSSL's words for the code of a [`Fault`].
pub(crate) fn describe(code: c_int) -> String {
    // SAFETY: The function returns a string constant for any code.
    let text = unsafe { CStr::from_ptr(sys::X509_verify_cert_error_string(code.into())) };
    text.to_string_lossy().into_owned()
}
