//! Supervision of long-lived tasks.
//!
//! A coordinator that has lost a task can look healthy while it no longer evaluates verdicts or
//! renews certificates. So when a supervised task fails, the whole coordinator shuts down and exits
//! with an error, and the service manager can restart it.
//!
//! Tasks for one connection, stream or request are not supervised. Their failure only affects that
//! client.

use std::any::Any;
use std::panic::AssertUnwindSafe;
use std::sync::Arc;

use futures_util::FutureExt as _;
use parking_lot::Mutex;
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;

/// Starts the shutdown when a task fails, and records the failure. Clones share their records.
///
/// A task fails if it panics, returns an error, or returns before the shutdown has started.
#[derive(Debug, Clone)]
pub(crate) struct Supervisor {
    shutdown: CancellationToken,
    failures: Arc<Mutex<Vec<String>>>,
}

impl Supervisor {
    /// Creates a supervisor that cancels `shutdown` when a task fails.
    pub(crate) fn new(shutdown: CancellationToken) -> Self {
        Self {
            shutdown,
            failures: Arc::default(),
        }
    }

    /// Returns an empty group of tasks under this supervisor.
    pub(crate) fn group(&self) -> TaskGroup {
        TaskGroup {
            supervisor: self.clone(),
            tasks: JoinSet::new(),
        }
    }

    /// Returns an error that lists the failed tasks, if there are any.
    pub(crate) fn result(&self) -> anyhow::Result<()> {
        let failures = self.failures.lock();
        anyhow::ensure!(failures.is_empty(), "{}", failures.join("; "));
        Ok(())
    }

    async fn supervise(self, name: String, task: impl Future<Output = anyhow::Result<()>>) {
        let problem = match AssertUnwindSafe(task).catch_unwind().await {
            Ok(Ok(())) if self.shutdown.is_cancelled() => return,
            Ok(Ok(())) => "stopped unexpectedly".to_owned(),
            Ok(Err(error)) => format!("failed: {error:#}"),
            Err(payload) => format!("panicked: {}", panic_message(&*payload)),
        };
        tracing::error!(task = %name, %problem, "a background task failed; shutting down");
        let failure = format!("background task `{name}` {problem}");
        self.failures.lock().push(failure);
        self.shutdown.cancel();
    }
}

/// Supervised tasks that are stopped together. Dropping the group aborts them.
#[derive(Debug)]
pub(crate) struct TaskGroup {
    supervisor: Supervisor,
    tasks: JoinSet<()>,
}

impl TaskGroup {
    /// Starts a task that must run until shutdown. `name` identifies it in the log.
    pub(crate) fn spawn(&mut self, name: &str, task: impl Future<Output = ()> + Send + 'static) {
        self.spawn_fallible(name, task.map(Ok));
    }

    /// Like [`Self::spawn`], for a task that can return an error.
    pub(crate) fn spawn_fallible(
        &mut self,
        name: &str,
        task: impl Future<Output = anyhow::Result<()>> + Send + 'static,
    ) {
        let supervisor = self.supervisor.clone();
        // Erasing the type compiles the supervisor and Tokio's task code once instead of for each task.
        self.tasks
            .spawn(supervisor.supervise(name.to_owned(), task.boxed()));
    }

    /// Waits until all tasks have returned.
    pub(crate) async fn join(&mut self) {
        while self.tasks.join_next().await.is_some() {}
    }

    /// Aborts all tasks and waits until they have been dropped. This is not a failure.
    pub(crate) async fn abort(&mut self) {
        self.tasks.shutdown().await;
    }

    /// Lets the remaining tasks run on after the group is dropped.
    pub(crate) fn detach(mut self) {
        self.tasks.detach_all();
    }
}

fn panic_message(payload: &(dyn Any + Send)) -> &str {
    let formatted = payload.downcast_ref::<String>().map(String::as_str);
    let literal = payload.downcast_ref::<&str>().copied();
    formatted.or(literal).unwrap_or("no message")
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Runs one task to its end. Returns the supervisor's error, which must have started shutdown.
    async fn failure_of(task: impl Future<Output = anyhow::Result<()>> + Send + 'static) -> String {
        let shutdown = CancellationToken::new();
        let supervisor = Supervisor::new(shutdown.clone());
        let mut tasks = supervisor.group();
        tasks.spawn_fallible("worker", task);
        tasks.join().await;
        assert!(shutdown.is_cancelled());
        supervisor.result().unwrap_err().to_string()
    }

    #[tokio::test]
    async fn panic_error_and_early_return_start_the_shutdown() {
        assert_eq!(
            failure_of(async { panic!("{}", "formatted".to_uppercase()) }).await,
            "background task `worker` panicked: FORMATTED"
        );
        assert_eq!(
            failure_of(async { anyhow::bail!("socket closed") }).await,
            "background task `worker` failed: socket closed"
        );
        assert_eq!(
            failure_of(async { Ok(()) }).await,
            "background task `worker` stopped unexpectedly"
        );
    }

    #[tokio::test]
    async fn other_tasks_finish_their_work_after_a_failure() {
        let shutdown = CancellationToken::new();
        let supervisor = Supervisor::new(shutdown.clone());
        let (finished, has_finished) = tokio::sync::oneshot::channel();
        let mut tasks = supervisor.group();
        tasks.spawn("draining", async move {
            shutdown.cancelled().await;
            tokio::task::yield_now().await;
            finished.send(()).unwrap();
        });
        tasks.spawn("faulty", async {});
        tasks.join().await;
        has_finished.await.unwrap();
        assert_eq!(
            supervisor.result().unwrap_err().to_string(),
            "background task `faulty` stopped unexpectedly"
        );
    }

    #[tokio::test]
    async fn aborting_a_task_is_not_a_failure() {
        let shutdown = CancellationToken::new();
        let supervisor = Supervisor::new(shutdown.clone());
        let mut tasks = supervisor.group();
        tasks.spawn("endless", std::future::pending());
        tokio::task::yield_now().await;
        tasks.abort().await;
        assert!(!shutdown.is_cancelled());
        supervisor.result().unwrap();
    }

    #[tokio::test]
    async fn panic_during_shutdown_is_a_failure() {
        let shutdown = CancellationToken::new();
        let supervisor = Supervisor::new(shutdown.clone());
        shutdown.cancel();
        let mut tasks = supervisor.group();
        tasks.spawn("draining", async { panic!("lost a token") });
        tasks.join().await;
        assert!(supervisor.result().is_err());
    }
}
