//! Main loop of a runner: asks the keeper for tests, and executes them with the dialect of their program.

use std::env;
use std::ffi::OsString;
use std::io;

use muster_frameworks::adapter::Dialect;
use muster_frameworks::runner_protocol::{Batch, Hello, Item, KeeperMessage, Ordered, Program, RunnerMessage};

use crate::company::Company;
use crate::libtest::Libtest;
use crate::limits::BATCH_ITEMS_MAX;
use crate::link::Link;
use crate::printed::Printed;
use crate::runner::Runner;
use crate::{adapter, go};

/// Runs until the keeper sends a stop or is disconnected.
pub(crate) fn run() -> io::Result<()> {
    let (id, key) = (var("MUSTER_RUNNER_ID")?, var("MUSTER_RUNNER_KEY")?);
    let id =
        id.to_str().and_then(|id| id.parse().ok()).ok_or_else(|| io::Error::other("MUSTER_RUNNER_ID: no number"))?;
    let mut runner = Runner {
        link: Link::connect(var("MUSTER_RUNNER_SOCKET")?.as_ref())?,
        printed: Printed::open(var("MUSTER_RUNNER_STDIO")?.as_ref())?,
        dir: var("MUSTER_RUNNER_DIR")?.into(),
        id,
        slots: var("MUSTER_SLOTS")?.to_str().and_then(|slots| slots.parse().ok()).unwrap_or(1),
        company: None,
    };
    let (key, pid) = (key.to_string_lossy().into_owned(), std::process::id().cast_signed());
    runner.link.say(&RunnerMessage::Hello(Hello { role: "runner".into(), id, key, pid }))?;
    runner.serve()
}

fn var(name: &str) -> io::Result<OsString> {
    env::var_os(name)
        .ok_or_else(|| io::Error::other(format!("{name} is not set: this is a part of muster, not a command")))
}

impl Runner {
    fn serve(&mut self) -> io::Result<()> {
        let mut libtest = Libtest::default();
        loop {
            self.link.say(&RunnerMessage::Want { items: BATCH_ITEMS_MAX, ordered: Ordered::No, can_wait: false })?;
            let Some(Batch { items, program, alone, company, more: _ }) = self.next_batch()? else { return Ok(()) };
            let program = program.ok_or_else(|| io::Error::other("the program of the tests is unknown"))?;
            let program = match muster_frameworks::described::resolve(program) {
                Ok(program) => program,
                Err(why) => {
                    self.none_is_here(&items, &why)?;
                    continue;
                }
            };
            if company.is_empty() {
                self.execute(&mut libtest, &program, alone, items)?;
                continue;
            }
            let dir = self.dir.join(format!("company{}", self.id));
            let (company, items) = Company::gather(&dir, &program.name, &company, items)?;
            self.company = Some(company);
            self.execute(&mut libtest, &program, false, items)?;
            if let Some(result) = self.company.take().map(Company::over).transpose()?.flatten() {
                self.ended(result)?;
            }
        }
    }

    /// Waits for all parts of a batch. Returns `None` if the runner is to end.
    fn next_batch(&mut self) -> io::Result<Option<Batch>> {
        let mut items = Vec::new();
        loop {
            match self.link.hear()? {
                Some(KeeperMessage::Run(mut batch)) => {
                    items.append(&mut batch.items);
                    if !batch.more {
                        return Ok(Some(Batch { items, ..batch }));
                    }
                }
                Some(KeeperMessage::Drained {}) => {}
                Some(KeeperMessage::Stop {}) | None => return Ok(None),
                Some(other) => return Err(io::Error::other(format!("a message for a template: {other:?}"))),
            }
        }
    }

    fn execute(&mut self, libtest: &mut Libtest, program: &Program, alone: bool, items: Vec<Item>) -> io::Result<()> {
        if let Some(dialect) = Dialect::read(&program.dialect) {
            return adapter::execute(self, program, &dialect, alone, items);
        }
        match program.dialect.as_str() {
            "libtest" => libtest.execute(self, program, alone, items),
            "go" => go::execute(self, program, alone, items),
            "exit-code" => libtest.execute_by_exit_code(self, program, alone, items),
            other => Err(io::Error::other(format!("program {}: unknown dialect {other:?}", program.name))),
        }
    }
}
