//! Tests that become known while other tests are still being built.

use std::io::Write;

use muster_frameworks::go::Stop;
use muster_proto::v1::TaskSpec;
use tokio::sync::mpsc;

use crate::args::needs::Need;
use crate::exit_code::Failure;
use crate::out;

/// Events of a build.
#[derive(Debug)]
pub(in super::super) enum News {
    /// Tasks that can run now.
    Tasks(Vec<TaskSpec>),
    /// For people.
    Notice(String),
    /// A line of output from the build tool.
    Printed(Vec<u8>),
    /// The last event: a summary for the user, or the reason why some tasks are missing.
    End(Result<String, Failure>),
}

/// A build in progress. Dropping this value ends the build.
pub(in super::super) struct Growing {
    stop: Stop,
    news: mpsc::Receiver<News>,
    /// Requirements that all further tasks get.
    pub(in super::super) needs: Vec<Need>,
}

impl Growing {
    pub(super) fn new(stop: Stop, news: mpsc::Receiver<News>) -> Self {
        Self { stop, news, needs: Vec::new() }
    }

    /// Returns the handle that stops the build early.
    pub(in super::super) fn stop(&self) -> Stop {
        self.stop.clone()
    }

    /// Waits for the next event.
    pub(in super::super) async fn next(&mut self) -> News {
        let broken = || News::End(Err(Failure::collect("the build stopped reporting before it ended")));
        let mut news = self.news.recv().await.unwrap_or_else(broken);
        if let News::Tasks(tasks) = &mut news {
            Need::apply(&self.needs, tasks);
        }
        news
    }

    /// Returns the first tasks, or `None` if the build ends without any. Until then the output of the build goes to
    /// standard error.
    ///
    /// # Errors
    /// The reason why there are no tasks.
    pub(super) async fn first(&mut self) -> Result<Option<Vec<TaskSpec>>, Failure> {
        loop {
            match self.next().await {
                News::Tasks(tasks) => return Ok(Some(tasks)),
                News::Notice(line) => out::complain(&line),
                // If standard error is closed, the user does not want this output.
                News::Printed(line) => drop(std::io::stderr().write_all(&line)),
                News::End(end) => return end.map(|_| None),
            }
        }
    }

    /// Returns all remaining tasks.
    ///
    /// # Errors
    /// When some tasks are missing.
    pub(in super::super) async fn rest(mut self) -> Result<Vec<TaskSpec>, Failure> {
        let mut all = Vec::new();
        while let Some(tasks) = self.first().await? {
            all.extend(tasks);
        }
        Ok(all)
    }
}

impl Drop for Growing {
    fn drop(&mut self) {
        self.stop.stop();
    }
}
