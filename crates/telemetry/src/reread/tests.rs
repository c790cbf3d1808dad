use std::sync::Mutex;

use tempfile::NamedTempFile;
use tokio::sync::Notify;

use super::*;

/// The text of a file. One that says `passing` is replaced as soon as it was read.
struct Text {
    path: PathBuf,
    in_force: Mutex<String>,
    looked: Notify,
}

impl OfFiles for Text {
    const NAME: &'static str = "words";

    fn files(&self) -> Vec<PathBuf> {
        self.looked.notify_one();
        vec![self.path.clone()]
    }

    fn is_good(&self) -> bool {
        true
    }

    fn read(&self) -> Result<(), String> {
        let text = std::fs::read_to_string(&self.path).unwrap();
        if text == "passing" {
            std::fs::write(&self.path, "last").unwrap();
        }
        *self.in_force.lock().unwrap() = text;
        Ok(())
    }
}

impl Text {
    /// It said `first` when the daemon started.
    fn followed(path: &Path) -> Arc<Self> {
        let text = Arc::new(Self {
            path: path.to_owned(),
            in_force: Mutex::new("first".to_owned()),
            looked: Notify::new(),
        });
        let (hangup, never) = (Hangup::listen().unwrap(), CancellationToken::new());
        let often = Duration::from_millis(1);
        tokio::spawn(follow_every(often, Arc::clone(&text), hangup, || {}, never));
        text
    }

    /// What is in force a dozen looks later.
    async fn settled(&self) -> String {
        for _ in 0..12 {
            self.looked.notified().await;
        }
        self.in_force.lock().unwrap().clone()
    }
}

#[tokio::test]
async fn a_change_while_the_daemon_starts_is_taken() {
    let file = NamedTempFile::new().unwrap();
    std::fs::write(&file, "second").unwrap();
    assert_eq!(Text::followed(file.path()).settled().await, "second");
}

#[tokio::test]
async fn a_change_during_a_reading_is_taken() {
    let file = NamedTempFile::new().unwrap();
    std::fs::write(&file, "first").unwrap();
    let text = Text::followed(file.path());
    assert_eq!(text.settled().await, "first");
    std::fs::write(&file, "passing").unwrap();
    assert_eq!(text.settled().await, "last");
}

#[tokio::test]
async fn what_is_no_file_is_not_read_a_second_time() {
    let text = Text::followed(Path::new("/dev/null"));
    assert_eq!(text.settled().await, "first");
}
