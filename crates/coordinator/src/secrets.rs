//! Encrypts environments and git addresses before they enter the log. Decrypts them for workers and permitted readers,
//! which therefore need no key. [`encrypted`] has the stored form.

use std::mem::take;

use muster_core::State;
use muster_identity::SecretsKey;
use muster_proto::limits::MESSAGE_BYTES_MAX;
use muster_proto::v1::workspace_spec::Source;
use muster_proto::v1::{AddTasks, EnvVar, KeyValue, Leases, OpenRun, RunOptions, RunnerSpec, TaskSpec, WorkspaceSpec};
use muster_proto::{Message, encrypted};
use tonic::Status;

/// The text that is encrypted. A task has only `env`. Fields are only ever added.
#[derive(prost::Message)]
struct Secrets {
    #[prost(message, repeated, tag = "1")]
    env: Vec<EnvVar>,
    #[prost(message, repeated, tag = "2")]
    runner_env: Vec<EnvVar>,
    #[prost(message, repeated, tag = "3")]
    programs: Vec<ProgramSecrets>,
    #[prost(string, tag = "4")]
    git_url: String,
}

#[derive(prost::Message)]
struct ProgramSecrets {
    #[prost(message, repeated, tag = "1")]
    env: Vec<KeyValue>,
}

/// The fields of a run or task that can hold secrets.
struct Fields<'a> {
    env: &'a mut Vec<EnvVar>,
    runner: Option<&'a mut RunnerSpec>,
    workspace: Option<&'a mut WorkspaceSpec>,
}

impl<'a> Fields<'a> {
    fn of_run(options: &'a mut RunOptions) -> Self {
        Self { env: &mut options.env, runner: options.runner.as_mut(), workspace: options.workspace.as_mut() }
    }

    fn of_task(env: &'a mut Vec<EnvVar>) -> Self {
        Self { env, runner: None, workspace: None }
    }

    fn encrypt(self, key: &SecretsKey, run_id: &str) {
        let mut secrets = Secrets { env: take(self.env), ..Secrets::default() };
        if let Some(runner) = self.runner {
            secrets.runner_env = take(&mut runner.env);
            secrets.programs =
                runner.programs.iter_mut().map(|one| ProgramSecrets { env: take(&mut one.env) }).collect();
        }
        if let Some(WorkspaceSpec { source: Some(Source::Git(git)), .. }) = self.workspace {
            secrets.git_url = take(&mut git.url);
        }
        *self.env = encrypted::wrap(key.id(), &key.encrypt(run_id, secrets.encode_to_vec()));
    }

    /// Leaves the text of another key as it is, so that a run's results stay readable after its key is lost.
    /// [`check_plain`] keeps that text out of new runs.
    fn decrypt(self, key: &SecretsKey, run_id: &str) -> Result<(), Status> {
        let Some((_, ciphertext)) = encrypted::parts(self.env).filter(|(id, _)| id == key.id()) else { return Ok(()) };
        let secrets = key.decrypt(run_id, ciphertext).and_then(|text| Secrets::decode(&text[..]).ok());
        let secrets = secrets
            .ok_or_else(|| Status::data_loss(format!("the encrypted environment of run {run_id:?} is damaged")))?;
        *self.env = secrets.env;
        if let Some(runner) = self.runner {
            runner.env = secrets.runner_env;
            runner.programs.iter_mut().zip(secrets.programs).for_each(|(program, own)| program.env = own.env);
        }
        if let Some(WorkspaceSpec { source: Some(Source::Git(git)), .. }) = self.workspace {
            git.url = secrets.git_url;
        }
        Ok(())
    }
}

/// The encryption of one node, which may have no key.
pub(crate) struct Encryption<'a> {
    pub(crate) node: &'a str,
    pub(crate) key: Option<&'a SecretsKey>,
}

impl<'a> Encryption<'a> {
    /// Fails with the reason if the cluster uses a key that this node lacks.
    pub(crate) fn check(&self, state: &State) -> Result<(), String> {
        let has = match (state.secrets_key_id(), self.key) {
            (Some(_), None) => "no secrets key",
            (Some(id), Some(key)) if id != key.id() => "another secrets key",
            _ => return Ok(()),
        };
        Err(format!(
            "this cluster encrypts its runs, but coordinator {} has {has}: start it with the cluster's --secrets-key \
             FILE, or give up that key with `muster admin forget-secrets-key`",
            self.node
        ))
    }

    /// Returns the key for a submission. A run that began without a key stays so, or a repeated request would differ.
    pub(crate) fn key_for(&self, state: &State, run_id: &str) -> Result<Option<&'a SecretsKey>, String> {
        self.check(state)?;
        Ok(self
            .key
            .filter(|_| state.run_by_id(run_id).is_none_or(|run| encrypted::parts(&run.options().env).is_some())))
    }

    pub(crate) fn decrypt_run(&self, run_id: &str, options: Option<&mut RunOptions>) -> Result<(), Status> {
        self.key.zip(options).map_or(Ok(()), |(key, options)| Fields::of_run(options).decrypt(key, run_id))
    }

    pub(crate) fn decrypt_tasks(&self, run_id: &str, tasks: &mut [TaskSpec]) -> Result<(), Status> {
        let Some(key) = self.key else { return Ok(()) };
        environments(tasks).try_for_each(|env| Fields::of_task(env).decrypt(key, run_id))
    }

    /// Decrypts a message to a worker. Only a leader that passes [`Encryption::check`] has workers.
    pub(crate) fn decrypt_leases(&self, leases: &mut Leases) -> Result<(), Status> {
        let Some(key) = self.key else { return Ok(()) };
        for run in &mut leases.contexts {
            let fields = Fields { env: &mut run.env, runner: run.runner.as_mut(), workspace: run.workspace.as_mut() };
            fields.decrypt(key, &run.run_id)?;
        }
        for lease in &mut leases.leases {
            if let Some(command) = &mut lease.command {
                Fields::of_task(&mut command.env).decrypt(key, &lease.run_id)?;
            }
        }
        Ok(())
    }
}

/// Returns the environments of the tasks that have their own.
pub(crate) fn environments(tasks: &mut [TaskSpec]) -> impl Iterator<Item = &mut Vec<EnvVar>> {
    tasks.iter_mut().filter_map(|task| Some(&mut task.command.as_mut()?.env)).filter(|env| !env.is_empty())
}

/// Checks the environment of a new run, and encrypts it if there is a key.
pub(crate) fn encrypt_run(key: Option<&SecretsKey>, run: &mut OpenRun) -> Result<(), Status> {
    let Some(options) = &mut run.options else { return Ok(()) };
    check_plain(&options.env)?;
    if let Some(key) = key {
        Fields::of_run(options).encrypt(key, &run.run_id);
    }
    Ok(())
}

/// Checks the environments of new tasks, and encrypts them if there is a key.
pub(crate) fn encrypt_tasks(key: Option<&SecretsKey>, chunk: &mut AddTasks) -> Result<(), Status> {
    environments(&mut chunk.tasks).try_for_each(|env| check_plain(env))?;
    let Some(key) = key else { return Ok(()) };
    environments(&mut chunk.tasks).for_each(|env| Fields::of_task(env).encrypt(key, &chunk.run_id));
    let bytes = chunk.encoded_len();
    if bytes > MESSAGE_BYTES_MAX {
        return Err(Status::invalid_argument(format!(
            "the encrypted chunk has {bytes} bytes, {MESSAGE_BYTES_MAX} at most: send fewer tasks at once"
        )));
    }
    Ok(())
}

/// Refuses an environment that a client has read from a node without its key.
fn check_plain(env: &[EnvVar]) -> Result<(), Status> {
    if env.iter().any(|variable| variable.key == encrypted::VARIABLE) {
        return Err(Status::failed_precondition(
            "the environment of the earlier run is encrypted, and the coordinator that was asked lacks its \
             --secrets-key: start a new run with `muster run`",
        ));
    }
    Ok(())
}
