//! Runs a private PostgreSQL server for tests and benchmarks. All calls block.
//!
//! The server listens on a loopback port. PostgreSQL refuses to run as root, so for root it runs as
//! the user `postgres`.

use std::env::var_os;
use std::fs::{self, DirBuilder, File};
use std::io::{self, Write as _};
use std::os::unix::fs::{DirBuilderExt as _, chown};
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use ports::free_address;

const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// Number of polls after which waiting for the server fails.
const MAX_POLLS: u32 = 1200;
/// The settings of every server. Without `fsync`, data survives a killed server but no power cut.
const SETTINGS: &str = "listen_addresses = '127.0.0.1'\nfsync = off\n";
/// The superuser connects through the socket in the server's private directory. SCRAM is slow in
/// unoptimised builds, so only TLS connections use it.
const ACCESS: &str = "local all all trust\nlocal replication all trust\n\
    hostssl all all 127.0.0.1/32 scram-sha-256\nhost all all 127.0.0.1/32 password\n";

/// The password of the role `parallax`, which owns the databases but is not a superuser.
pub const PASSWORD: &str = "local-test-password";

/// A running or stopped server. Dropping it stops the server and deletes its files.
#[derive(Debug)]
pub struct Server {
    programs: PathBuf,
    folder: PathBuf,
    port: u16,
    /// The user and group as which the server runs, if this process runs as root.
    user: Option<(u32, u32)>,
    process: Option<Child>,
}

impl Server {
    /// Starts a server with the database `parallax`. Fails with `NotFound` if PostgreSQL is not
    /// installed.
    pub fn start() -> io::Result<Self> {
        Self::start_with("")
    }

    /// Like [`Self::start`], with additional lines for `postgresql.conf`.
    pub fn start_with(settings: &str) -> io::Result<Self> {
        Self::start_from(find_programs()?, settings)
    }

    fn start_from(programs: PathBuf, settings: &str) -> io::Result<Self> {
        let mut server = Self::new(programs)?;
        server.create_data_directory()?;
        fs::write(server.folder.join("data/pg_hba.conf"), ACCESS)?;
        server.configure(&format!("{SETTINGS}{settings}"))?;
        vault::Key::open_or_create(&server.key_file()).map_err(io::Error::other)?;
        server.restart()?;
        server.sql(
            "postgres",
            &format!("CREATE ROLE parallax LOGIN PASSWORD '{PASSWORD}'"),
        )?;
        server.create_database("parallax")?;
        Ok(server)
    }

    /// Runs `initdb`, which takes a second of CPU time. If `PARALLAX_INITDB_CACHE` names a
    /// directory, later servers copy the first result from there.
    fn create_data_directory(&self) -> io::Result<()> {
        let copy = |from: &Path, to: &Path| run(Command::new("cp").arg("-a").args([from, to]));
        let name = self.programs.to_string_lossy().replace('/', "-");
        let cached = var_os("PARALLAX_INITDB_CACHE").map(|cache| Path::new(&cache).join(name));
        let data = self.folder.join("data");
        if let Some(cached) = cached.as_ref().filter(|cached| cached.exists()) {
            return copy(cached, &data).map(drop);
        }
        let mut initdb = self.command("initdb");
        run(initdb.args(["-U", "postgres", "-E", "UTF8", "--no-locale", "--no-sync"]))?;
        if let Some(cached) = cached {
            let partial = cached.with_file_name(self.folder.file_name().unwrap_or_default());
            copy(&data, &partial)?;
            // This fails if another test has finished its copy first.
            let _ = fs::rename(partial, cached);
        }
        Ok(())
    }

    /// Starts a server for a test. If PostgreSQL is not installed, prints that and returns `None`.
    ///
    /// # Panics
    /// If the server does not start, or if it is not installed and `PARALLAX_REQUIRE_REAL` is 1.
    #[must_use]
    #[expect(clippy::print_stderr, reason = "a skipped test reports why")]
    pub fn start_or_skip() -> Option<Self> {
        let is_required = std::env::var("PARALLAX_REQUIRE_REAL").is_ok_and(|value| value == "1");
        match Self::start() {
            Ok(server) => Some(server),
            Err(error) if error.kind() == io::ErrorKind::NotFound && !is_required => {
                eprintln!("skipped: {error}");
                None
            }
            Err(error) => panic!("cannot start PostgreSQL: {error}"),
        }
    }

    /// Starts the server of [`Self::start_or_skip`], and then the newer version that
    /// `tests/fixtures/postgresql.sh` installs. That one needs micromamba, so it is never required.
    ///
    /// # Panics
    /// Like [`Self::start_or_skip`].
    #[expect(clippy::print_stderr, reason = "a skipped test reports why")]
    pub fn each_version() -> impl Iterator<Item = Self> {
        let newer = std::iter::once_with(|| {
            let default = || Some(PathBuf::from(var_os("HOME")?).join(".cache/parallax/real"));
            let real = (var_os("PARALLAX_REAL_DIR").map(PathBuf::from)).or_else(default)?;
            let Ok(programs) = fs::canonicalize(real.join("postgresql/bin")) else {
                eprintln!("skipped: the newer PostgreSQL is not installed; run `make real`");
                return None;
            };
            let started = Self::start_from(programs, "");
            Some(started.unwrap_or_else(|error| panic!("cannot start PostgreSQL: {error}")))
        });
        Self::start_or_skip().into_iter().chain(newer.flatten())
    }

    fn new(programs: PathBuf) -> io::Result<Self> {
        static SERVERS: AtomicU32 = AtomicU32::new(0);
        let id = |arguments: &[&str]| {
            run(Command::new("id").args(arguments))?
                .parse::<u32>()
                .map_err(io::Error::other)
        };
        let mut user = None;
        if id(&["-u"])? == 0 {
            user = Some((id(&["-u", "postgres"])?, id(&["-g", "postgres"])?));
        }
        let port = free_address().port();
        let number = SERVERS.fetch_add(1, Ordering::Relaxed);
        let name = format!("parallax-pg-{}-{number}-{port}", std::process::id());
        let folder = std::env::temp_dir().join(name);
        DirBuilder::new().mode(0o700).create(&folder)?;
        let server = Self {
            programs,
            folder,
            port,
            user,
            process: None,
        };
        server.hand_over(&server.folder)?;
        Ok(server)
    }

    /// Returns the server's port on 127.0.0.1.
    #[must_use]
    pub const fn port(&self) -> u16 {
        self.port
    }

    /// Returns the ID of the server's main process, if it is running.
    #[must_use]
    pub fn pid(&self) -> Option<u32> {
        self.process.as_ref().map(Child::id)
    }

    /// Returns the URL of the database `parallax`.
    #[must_use]
    pub fn url(&self) -> String {
        url(&[self.port], "parallax")
    }

    /// Returns a URL of the database `parallax` that lists this server and then `other`.
    #[must_use]
    pub fn failover_url(&self, other: &Self) -> String {
        url(&[self.port, other.port], "parallax")
    }

    /// Returns the path of a secrets key file. A standby has a copy of its primary's key.
    #[must_use]
    pub fn key_file(&self) -> PathBuf {
        self.folder.join("secrets.key")
    }

    /// Creates an empty database and returns its URL.
    pub fn create_database(&self, name: &str) -> io::Result<String> {
        self.sql(
            "postgres",
            &format!("CREATE DATABASE \"{name}\" OWNER parallax"),
        )?;
        Ok(url(&[self.port], name))
    }

    /// Runs SQL as the superuser. Returns a line for each row, with `|` between the columns.
    pub fn sql(&self, database: &str, text: &str) -> io::Result<String> {
        run(self
            .command("psql")
            .args(["-XqAt", "-d", database, "-c", text]))
    }

    /// Writes a file that only the server's user can read, and returns its path.
    pub fn write_file(&self, name: &str, content: &str) -> io::Result<PathBuf> {
        let path = self.folder.join(name);
        fs::write(&path, content)?;
        fs::set_permissions(&path, std::os::unix::fs::PermissionsExt::from_mode(0o600))?;
        self.hand_over(&path)?;
        Ok(path)
    }

    /// Appends lines to `postgresql.conf`. They take effect with the next [`Self::restart`].
    pub fn configure(&self, settings: &str) -> io::Result<()> {
        let path = self.folder.join("data/postgresql.conf");
        writeln!(File::options().append(true).open(path)?, "{settings}")
    }

    /// Shuts the server down cleanly, closing its connections.
    pub fn stop(&mut self) -> io::Result<()> {
        self.shut_down("fast")
    }

    /// Stops the server without a checkpoint, as in a crash.
    pub fn kill(&mut self) -> io::Result<()> {
        self.shut_down("immediate")
    }

    fn shut_down(&mut self, mode: &str) -> io::Result<()> {
        let Some(mut process) = self.process.take() else {
            return Ok(());
        };
        if run(self
            .command("pg_ctl")
            .args(["stop", "--no-wait", "-m", mode]))
        .is_err()
        {
            process.kill()?;
        }
        process.wait().map(drop)
    }

    /// Stops the server if it is running, starts it, and waits until it accepts connections.
    pub fn restart(&mut self) -> io::Result<()> {
        self.stop()?;
        let log = self.folder.join("log");
        let mut postgres = self.command("postgres");
        postgres.arg("-k").arg(&self.folder).stdout(Stdio::null());
        let mut process = postgres.stderr(File::create(&log)?).spawn()?;
        let started = wait_until(|| {
            if process.try_wait()?.is_some() {
                return Err(io::Error::other(fs::read_to_string(&log)?));
            }
            Ok(run(&mut self.command("pg_isready")).is_ok())
        });
        self.process = Some(process);
        started
    }

    /// Starts a synchronous standby. From then on, commits on this server wait for the standby.
    pub fn standby(&self) -> io::Result<Self> {
        let mut standby = Self::new(self.programs.clone())?;
        let mut backup = self.command("pg_basebackup");
        backup.args([
            "--write-recovery-conf",
            "--checkpoint=fast",
            "--no-sync",
            "-D",
        ]);
        run(backup.arg(standby.folder.join("data")))?;
        fs::copy(self.key_file(), standby.key_file())?;
        standby.restart()?;
        self.set_synchronous_standbys("*")?;
        let state = "SELECT count(*) FROM pg_stat_replication WHERE sync_state = 'sync'";
        wait_until(|| Ok(self.sql("postgres", state)? == "1"))?;
        Ok(standby)
    }

    /// Makes a standby the primary. Stop the old primary first.
    pub fn promote(&self) -> io::Result<()> {
        self.set_synchronous_standbys("")?;
        run(self.command("pg_ctl").args(["promote", "--wait"])).map(drop)
    }

    fn set_synchronous_standbys(&self, names: &str) -> io::Result<()> {
        self.sql(
            "postgres",
            &format!("ALTER SYSTEM SET synchronous_standby_names = '{names}'"),
        )?;
        self.sql("postgres", "SELECT pg_reload_conf()").map(drop)
    }

    /// Prepares to run a program as the server's user. `program` is one of PostgreSQL's programs,
    /// or an absolute path.
    #[must_use]
    pub fn command(&self, program: &str) -> Command {
        let mut command = Command::new(self.programs.join(program));
        command
            .env_clear()
            .current_dir(&self.folder)
            .stdin(Stdio::null());
        command
            .env("PGDATA", self.folder.join("data"))
            .env("PGHOST", &self.folder);
        command
            .env("PGPORT", self.port.to_string())
            .env("PGUSER", "postgres");
        if let Some((user, group)) = self.user {
            command.uid(user).gid(group);
        }
        command
    }

    fn hand_over(&self, path: &Path) -> io::Result<()> {
        self.user
            .map_or(Ok(()), |(user, group)| chown(path, Some(user), Some(group)))
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        // Nothing more can be done if either fails.
        let _ = self.kill();
        let _ = fs::remove_dir_all(&self.folder);
    }
}

/// Returns the URL of a database on loopback ports, such as those of proxies in front of a server.
#[must_use]
pub fn url(ports: &[u16], database: &str) -> String {
    let hosts: Vec<String> = ports
        .iter()
        .map(|port| format!("127.0.0.1:{port}"))
        .collect();
    format!(
        "postgres://parallax:{PASSWORD}@{}/{database}",
        hosts.join(",")
    )
}

/// Returns the directory of PostgreSQL's programs: from `PATH`, or the newest of Debian's packages.
fn find_programs() -> io::Result<PathBuf> {
    let path = var_os("PATH").unwrap_or_default();
    let on_path = std::env::split_paths(&path).filter_map(|folder| {
        let program = fs::canonicalize(folder.join("initdb")).ok()?;
        program.parent().map(Path::to_owned)
    });
    let packaged = (14..30)
        .rev()
        .map(|version| PathBuf::from(format!("/usr/lib/postgresql/{version}/bin")));
    let found = on_path
        .chain(packaged)
        .find(|folder| folder.join("postgres").exists());
    let advice = "PostgreSQL is not installed; install the package `postgresql`, or add the directory of `initdb` to PATH";
    found.ok_or_else(|| io::Error::new(io::ErrorKind::NotFound, advice))
}

/// Runs a command and returns its trimmed output.
fn run(command: &mut Command) -> io::Result<String> {
    let output = command.output()?;
    if !output.status.success() {
        let (program, errors) = (
            command.get_program().display(),
            String::from_utf8_lossy(&output.stderr),
        );
        return Err(io::Error::other(format!("{program} failed: {errors}")));
    }
    Ok(String::from_utf8_lossy(&output.stdout).trim().to_owned())
}

fn wait_until(mut is_done: impl FnMut() -> io::Result<bool>) -> io::Result<()> {
    for _ in 0..MAX_POLLS {
        if is_done()? {
            return Ok(());
        }
        std::thread::sleep(POLL_INTERVAL);
    }
    Err(io::Error::new(
        io::ErrorKind::TimedOut,
        "PostgreSQL did not become ready within a minute",
    ))
}
