//! Third-party MCP servers and tools, which `tests/fixtures/install.sh` installs into a cache
//! directory.

use std::net::{SocketAddr, TcpStream};
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use testbed::free_address;

/// Returns the directory that `install.sh` filled, or prints that the test is skipped.
///
/// # Panics
/// If the servers are missing and `PARALLAX_REQUIRE_REAL=1` is set.
#[must_use]
pub fn installed() -> Option<PathBuf> {
    directory_with("complete", "make real")
}

/// Like [`installed`], for the programs that only `make test-long` installs.
#[must_use]
pub fn installed_for_long_tests() -> Option<PathBuf> {
    directory_with("complete-long", "make real-long")
}

fn directory_with(marker: &str, command: &str) -> Option<PathBuf> {
    let cache = std::env::var_os("PARALLAX_REAL_DIR")
        .map(PathBuf::from)
        .or_else(|| {
            std::env::var_os("HOME").map(|home| PathBuf::from(home).join(".cache/parallax/real"))
        });
    let complete = cache.filter(|cache| cache.join(marker).exists());
    if complete.is_none() {
        let required = std::env::var("PARALLAX_REQUIRE_REAL").is_ok_and(|value| value == "1");
        assert!(!required, "real servers are required; run `{command}`");
        eprintln!("skipped: real servers are not installed; run `{command}`");
    }
    complete
}

/// A server process, killed when dropped.
pub struct RealServer {
    child: Child,
    address: SocketAddr,
}

impl RealServer {
    /// Starts `command` on a free port and waits until it listens. The port is passed in `PORT` and
    /// replaces `{port}` in `args`.
    ///
    /// # Panics
    /// If the server does not listen within 3 minutes.
    #[must_use]
    pub fn start(command: Command, args: &[&str]) -> Self {
        Self::start_at(free_address(), command, args)
    }

    /// Like [`Self::start`], but on a given address, for tests that need the address beforehand.
    ///
    /// # Panics
    /// If the server does not listen within 3 minutes.
    #[must_use]
    pub fn start_at(address: SocketAddr, mut command: Command, args: &[&str]) -> Self {
        let port = address.port().to_string();
        command.args(args.iter().map(|arg| arg.replace("{port}", &port)));
        let mut child = command
            .env("PORT", &port)
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .spawn()
            .expect("cannot start the server");
        // Python needs seconds of CPU time for its imports, and shares the cores with other tests.
        for _ in 0..3600 {
            if TcpStream::connect_timeout(&address, Duration::from_millis(100)).is_ok() {
                return Self { child, address };
            }
            if let Ok(Some(status)) = child.try_wait() {
                panic!("the server exited with {status}: {command:?}");
            }
            std::thread::park_timeout(Duration::from_millis(50));
        }
        let _ = child.kill();
        panic!("the server did not start listening on {address}: {command:?}");
    }

    /// Returns the listening address.
    #[must_use]
    pub const fn address(&self) -> SocketAddr {
        self.address
    }
}

impl Drop for RealServer {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// Returns a command for the installed `node`, set up so that servers bind only to loopback.
#[must_use]
pub fn node(real: &std::path::Path) -> Command {
    let mut command = Command::new(real.join("node/node_modules/.bin/node"));
    command.arg("--import").arg(fixture("loopback.mjs"));
    command
}

/// Starts a server that accepts only a person's login, and whose access tokens last `seconds`.
#[must_use]
pub fn user_login_server(seconds: u32) -> Option<RealServer> {
    let real = installed()?;
    let mut command = node(&real);
    command.args([
        fixture("login/user_server.mjs"),
        real.join("client-typescript"),
    ]);
    Some(RealServer::start(
        command,
        &["{port}", &seconds.to_string()],
    ))
}

/// Returns a command for the `python` of the installed environment.
#[must_use]
pub fn python(real: &std::path::Path) -> Command {
    Command::new(real.join("python/bin/python"))
}

/// Returns the path of a file in `tests/fixtures`.
#[must_use]
pub fn fixture(name: &str) -> PathBuf {
    PathBuf::from(env!("CARGO_MANIFEST_DIR"))
        .join("fixtures")
        .join(name)
}

/// Returns the library of Debian's `faketime` package, or prints that the test is skipped.
///
/// # Panics
/// If the library is missing and `PARALLAX_REQUIRE_REAL=1` is set.
#[must_use]
pub fn faketime() -> Option<PathBuf> {
    let folders = std::fs::read_dir("/usr/lib").unwrap().flatten();
    let library = folders
        .map(|folder| folder.path().join("faketime/libfaketimeMT.so.1"))
        .find(|library| library.exists());
    if library.is_none() {
        let required = std::env::var("PARALLAX_REQUIRE_REAL").is_ok_and(|value| value == "1");
        assert!(!required, "faketime is required; install it");
        eprintln!("skipped: faketime is not installed");
    }
    library
}

/// Returns the program of Debian's `nginx` package, or prints that the test is skipped.
///
/// # Panics
/// If the program is missing and `PARALLAX_REQUIRE_REAL=1` is set.
#[must_use]
pub fn nginx() -> Option<PathBuf> {
    let program = Some(PathBuf::from("/usr/sbin/nginx")).filter(|program| program.exists());
    if program.is_none() {
        let required = std::env::var("PARALLAX_REQUIRE_REAL").is_ok_and(|value| value == "1");
        assert!(!required, "nginx is required; install it");
        eprintln!("skipped: nginx is not installed");
    }
    program
}
