//! The private PostgreSQL server of a mesh whose coordinator is a cluster.
//!
//! PostgreSQL refuses to run as root, so for root it runs as the user `postgres`. That user cannot
//! enter the mesh's directory. Its files are then in `/var/tmp`, and the mesh has a link to them.

use std::fs::{self, DirBuilder};
use std::net::SocketAddr;
use std::os::unix::fs::{DirBuilderExt as _, MetadataExt as _, chown, symlink};
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::Context as _;

use super::cluster::DATABASE_URL;
use super::folder::{Folder, argument, random_hex};

/// The name of the process, of its directory in the mesh's, and of the user that runs it for root.
pub(crate) const POSTGRES: &str = "postgres";
/// The start of the directory's path when root runs the mesh.
const OUTSIDE_PREFIX: &str = "/var/tmp/parallax-postgres-";
/// The file that holds the password of the role `parallax`, inside the server's directory.
const PASSWORD: &str = "password";

/// An installation of PostgreSQL and the directory of its server.
#[derive(Debug)]
pub(crate) struct Postgres {
    programs: PathBuf,
    home: PathBuf,
    /// The ID of the user `postgres`, if this process runs as root.
    user: Option<u32>,
    pub(crate) address: SocketAddr,
}

impl Postgres {
    /// Finds PostgreSQL, and creates the server's directory if the mesh has none.
    pub(crate) fn prepare(folder: &Folder, address: SocketAddr) -> anyhow::Result<Self> {
        let programs = find_programs()?;
        let is_root = rustix::process::geteuid().is_root();
        let user = is_root.then(user_id).transpose()?;
        let inside = folder.path(POSTGRES);
        let home = match user {
            Some(user) => outside_home(&inside, user),
            None => fs::create_dir_all(&inside)
                .map(|()| inside)
                .map_err(Into::into),
        };
        Ok(Self {
            programs,
            home: home.context("postgres: creating the server's directory")?,
            user,
            address,
        })
    }

    /// Creates the database if it does not exist, and writes its URL to the mesh's directory.
    pub(crate) fn initialise(&self, folder: &Folder) -> anyhow::Result<()> {
        let password_file = self.home.join(PASSWORD);
        if !self.home.join("data/PG_VERSION").exists() {
            // Only the server's user can enter the directory.
            fs::write(&password_file, random_hex::<16>()?)
                .and_then(|()| chown(&password_file, self.user, None))
                .with_context(|| format!("writing {}", password_file.display()))?;
            let mut initdb = self.program("initdb")?;
            initdb.extend(["--pgdata".to_owned(), self.data()?]);
            initdb.extend(["--pwfile".to_owned(), argument(&password_file)?]);
            let options =
                "--username parallax --auth password --encoding UTF8 --no-locale --no-sync";
            initdb.extend(options.split(' ').map(str::to_owned));
            run(&initdb).context("postgres: initdb failed")?;
        }
        let password = fs::read_to_string(&password_file)
            .with_context(|| format!("reading {}", password_file.display()))?;
        let url = format!("postgres://parallax:{password}@{}/postgres", self.address);
        folder.write_private(DATABASE_URL, &url)
    }

    /// Returns the command that runs the server in the foreground.
    pub(crate) fn command(&self) -> anyhow::Result<Vec<String>> {
        let mut command = self.program(POSTGRES)?;
        command.extend(["-D".to_owned(), self.data()?]);
        command.extend(self.host_and_port());
        // The largest cluster needs more than the default of 100 connections.
        let settings = ["--unix_socket_directories=", "--max_connections=200"];
        command.extend(settings.map(str::to_owned));
        Ok(command)
    }

    /// Returns `true` if the server accepts connections.
    pub(crate) fn is_ready(&self) -> bool {
        self.program("pg_isready").is_ok_and(|mut command| {
            command.extend(self.host_and_port());
            command.extend(["-U", "parallax", "-d", "postgres"].map(str::to_owned));
            run(&command).is_ok()
        })
    }

    /// Returns the path of the server's data directory.
    pub(crate) fn data(&self) -> anyhow::Result<String> {
        argument(&self.home.join("data"))
    }

    fn host_and_port(&self) -> [String; 4] {
        let (host, port) = (self.address.ip(), self.address.port());
        ["-h".into(), host.to_string(), "-p".into(), port.to_string()]
    }

    /// Returns the start of a command that runs `name` as the server's user. `setpriv` and `env`
    /// replace themselves with the program, so the pid is the program's.
    fn program(&self, name: &str) -> anyhow::Result<Vec<String>> {
        let as_user = "setpriv --reuid postgres --regid postgres --clear-groups env --chdir /";
        let prefix = self.user.iter().flat_map(|_| as_user.split(' '));
        let program = argument(&self.programs.join(name))?;
        Ok(prefix.map(str::to_owned).chain([program]).collect())
    }
}

/// Returns the directory in `/var/tmp` that holds the server's files, if `link` points to one.
pub(super) fn linked_home(link: &Path) -> Option<PathBuf> {
    let home = fs::read_link(link).ok()?;
    let suffix = home.to_str()?.strip_prefix(OUTSIDE_PREFIX)?;
    let is_generated = suffix.bytes().all(|byte| byte.is_ascii_hexdigit());
    is_generated.then_some(home)
}

/// Returns the directory that `link` points to. Creates both if `user` owns no such directory.
fn outside_home(link: &Path, user: u32) -> anyhow::Result<PathBuf> {
    if let Some(home) = linked_home(link) {
        if fs::symlink_metadata(&home).is_ok_and(|it| it.is_dir() && it.uid() == user) {
            return Ok(home);
        }
        fs::remove_file(link)?;
    }
    let home = PathBuf::from(format!("{OUTSIDE_PREFIX}{}", random_hex::<8>()?));
    symlink(&home, link).with_context(|| {
        let fix = "if another user created this mesh, run `up` as that user";
        format!("cannot create the link {}; {fix}", link.display())
    })?;
    DirBuilder::new().mode(0o700).create(&home)?;
    chown(&home, Some(user), None)?;
    Ok(home)
}

fn user_id() -> anyhow::Result<u32> {
    let id = run(&["id", "-u", POSTGRES].map(str::to_owned)).context(
        "cluster: PostgreSQL does not run as root, and there is no user `postgres`; run this as an ordinary user, or install the package `postgresql`",
    )?;
    Ok(id.trim().parse()?)
}

/// Returns the directory of PostgreSQL's programs: from `PATH`, or the newest of Debian's packages.
fn find_programs() -> anyhow::Result<PathBuf> {
    let path = std::env::var_os("PATH").unwrap_or_default();
    let packaged = (14..30).rev();
    let packaged = packaged.map(|version| format!("/usr/lib/postgresql/{version}/bin").into());
    let found = std::env::split_paths(&path)
        .chain(packaged)
        .filter_map(|folder| Some(folder.join("initdb").canonicalize().ok()?.parent()?.into()))
        .find(|folder: &PathBuf| folder.join(POSTGRES).is_file());
    found.context(
        "cluster: PostgreSQL is not installed; install the package `postgresql`, or add the directory of `initdb` to PATH",
    )
}

/// Runs a command to its end and returns its output.
fn run(command: &[String]) -> anyhow::Result<String> {
    let (program, arguments) = command.split_first().context("the command is empty")?;
    let output = Command::new(program).args(arguments).output();
    let output = output.with_context(|| format!("starting {program}"))?;
    let errors = String::from_utf8_lossy(&output.stderr);
    anyhow::ensure!(output.status.success(), "{}", errors.trim());
    Ok(String::from_utf8_lossy(&output.stdout).into_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn follows_only_links_to_generated_directories() {
        let folder = tempfile::tempdir().unwrap();
        let table = [
            ("/var/tmp/parallax-postgres-00ff", true),
            ("/var/tmp/parallax-postgres-00ff/..", false),
            ("/var/lib/postgresql", false),
        ];
        for (number, (target, is_followed)) in table.into_iter().enumerate() {
            let link = folder.path().join(number.to_string());
            symlink(target, &link).unwrap();
            assert_eq!(linked_home(&link).is_some(), is_followed, "{target}");
        }
        assert_eq!(linked_home(folder.path()), None);
    }
}
