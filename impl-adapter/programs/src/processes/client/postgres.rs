//! A client of PostgreSQL. Numbers are in a table `kv (key text primary key, value bigint)`. Sets and
//! the keys of transactions are in `lists (key text primary key, value text)`.
//!
//! Statements contain only numbers and constants, so they need no parameters.

use super::{
    LOCK_KEY, RequestError, Result, Shared, excerpt, nothing_to_delete, open_stream, parse_list,
    parse_number, transcript, unexpected, unsupported, with_causes,
};
use crate::processes::system::PostgresOptions;
use crate::{Task, lock};
use schism::spec::workload::{ACCOUNTS, Access, INITIAL_BALANCE, Op, Ret};
use schism_report::explain::format_count;
use std::future::poll_fn;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::time::{sleep, timeout};
use tokio_postgres::error::Severity;
use tokio_postgres::{AsyncMessage, Client, Config, NoTls, SimpleQueryMessage};

/// How long a transaction waits after a read, as an application that computes would. Transactions
/// that begin within this time overlap in every run, so that their anomalies can be replayed.
const THINK_TIME: Duration = Duration::from_millis(30);

pub(super) struct Connection {
    client: Client,
    address: SocketAddr,
    options: PostgresOptions,
    /// The time after which a statement is cancelled, as drivers do.
    statement_timeout: Duration,
    /// The warning that came with the last statement.
    warning: Arc<Mutex<Option<String>>>,
    _socket: Task,
}

impl Connection {
    pub(super) async fn open(
        address: SocketAddr,
        options: PostgresOptions,
        shared: &Shared,
    ) -> Result<Connection> {
        let (mut config, login) = (Config::new(), &shared.system.clients.login);
        config.user(login.user.as_deref().unwrap_or("postgres"));
        config.dbname(login.database.as_deref().unwrap_or("postgres"));
        if let Some(password) = &login.password {
            config.password(password);
        }
        let connected = config.connect_raw(open_stream(address).await?, NoTls).await;
        let (client, mut socket) = connected.map_err(|error| classify(&error))?;
        let warning = Arc::new(Mutex::new(None));
        let last_warning = Arc::clone(&warning);
        let _socket = Task::spawn(async move {
            while let Some(Ok(message)) = poll_fn(|context| socket.poll_message(context)).await {
                if let AsyncMessage::Notice(notice) = message
                    && (notice.parsed_severity() == Some(Severity::Warning)
                        || notice.severity() == "WARNING")
                {
                    *lock(&last_warning) = Some(excerpt(notice.to_string()));
                }
            }
        });
        let statement_timeout = shared.timeout / 2;
        let connection =
            Connection { client, address, options, statement_timeout, warning, _socket };
        if let Some(level) = options.level {
            connection.query(&format!("set default_transaction_isolation = '{level}'")).await?;
        }
        Ok(connection)
    }

    pub(super) fn is_closed(&self) -> bool {
        self.client.is_closed()
    }

    pub(super) async fn execute(&self, op: &Op, shared: &Shared) -> Result<Ret> {
        let statement = match *op {
            Op::Txn(ref accesses)
                if accesses.len() == 1 && shared.system.mixes_plain_commands() =>
            {
                return self.autocommit(accesses[0]).await.map(Ret::Reads);
            }
            Op::Get(key) => return self.read_number(key).await.map(Ret::Value),
            Op::Count(key) => return Ok(Ret::Value(self.read_number(key).await?.or(Some(0)))),
            Op::Members(key) => return self.read_list(key).await.map(Ret::Values),
            Op::Txn(_) | Op::Transfer { .. } | Op::Balances => return self.transact(op).await,
            Op::Put(key, value) => upsert("kv", key, value, ""),
            Op::Add(key, amount) => upsert("kv", key, amount, "kv.value +"),
            Op::Insert(key, value) => append(key, value),
            Op::Cas(key, old, new) => {
                format!(
                    "update kv set value = {new} where key = 'k{key}' and value = {old} returning 1"
                )
            }
            Op::Acquire(owner) => format!(
                "insert into kv values ('{LOCK_KEY}', {owner}) on conflict (key) \
                 do update set value = {owner} where kv.value = {owner} returning 1"
            ),
            Op::Release(owner) => {
                format!("delete from kv where key = '{LOCK_KEY}' and value = {owner}")
            }
            _ => return Err(unsupported(op)),
        };
        let has_row = self.commit(&statement).await?.is_some();
        Ok(if matches!(op, Op::Cas(..) | Op::Acquire(_)) { Ret::Flag(has_row) } else { Ret::Done })
    }

    pub(super) async fn delete(&self, key: u64) -> Result<()> {
        let row = self.commit(&format!("delete from kv where key = 'k{key}' returning 1")).await?;
        row.map(drop).ok_or_else(nothing_to_delete)
    }

    /// Sends one access without `begin` and `commit`, and returns what it has read.
    async fn autocommit(&self, access: Access) -> Result<Vec<Vec<i64>>> {
        let statement = match access {
            Access::Read(key) => return Ok(vec![self.read_list(key).await?]),
            Access::Write(key, value) => upsert("lists", key, value, ""),
            Access::Append(key, value) => append(key, value),
        };
        self.commit(&statement).await.map(|_| Vec::new())
    }

    async fn transact(&self, op: &Op) -> Result<Ret> {
        match self.begin_and_run(op).await {
            Ok(result) => self.commit("commit").await.map(|_| result),
            Err(error @ RequestError::Disconnected(_)) => Err(error),
            Err(error) => {
                transcript::sent("rollback");
                let rollback = self.client.simple_query("rollback").await;
                record_answer(&rollback);
                rollback.map_err(|error| RequestError::Disconnected(with_causes(&error)))?;
                Err(error.before_effect())
            }
        }
    }

    /// Sends all statements of a transaction but its commit.
    async fn begin_and_run(&self, op: &Op) -> Result<Ret> {
        self.query("begin").await?;
        match *op {
            Op::Txn(ref accesses) => {
                let mut reads = Vec::new();
                for access in accesses {
                    match *access {
                        Access::Write(key, value) => {
                            _ = self.query(&upsert("lists", key, value, "")).await?;
                        }
                        Access::Append(key, value) => _ = self.query(&append(key, value)).await?,
                        Access::Read(key) => {
                            reads.push(self.read_list(key).await?);
                            if accesses.len() > 1 {
                                sleep(THINK_TIME).await;
                            }
                        }
                    }
                }
                Ok(Ret::Reads(reads))
            }
            Op::Transfer { from, to, amount } => {
                let balance = self.read_balance(from).await?;
                if balance >= amount {
                    self.query(&upsert("kv", from, balance.wrapping_sub(amount), "")).await?;
                    let other = self.read_balance(to).await?;
                    self.query(&upsert("kv", to, other.wrapping_add(amount), "")).await?;
                }
                Ok(Ret::Flag(balance >= amount))
            }
            _ => {
                let mut balances = Vec::new();
                for account in 0..ACCOUNTS {
                    balances.push(self.read_balance(account).await?);
                }
                Ok(Ret::Values(balances))
            }
        }
    }

    async fn read_balance(&self, account: u64) -> Result<i64> {
        let balance = self.read_number(account).await?;
        sleep(THINK_TIME).await;
        Ok(balance.unwrap_or(INITIAL_BALANCE))
    }

    async fn read_number(&self, key: u64) -> Result<Option<i64>> {
        let value = self.query(&format!("select value from kv where key = 'k{key}'")).await?;
        value.map(parse_number).transpose()
    }

    async fn read_list(&self, key: u64) -> Result<Vec<i64>> {
        let value = self.query(&format!("select value from lists where key = 'k{key}'")).await?;
        value.map_or(Ok(Vec::new()), parse_list)
    }

    /// Sends a statement that commits.
    async fn commit(&self, statement: &str) -> Result<Option<String>> {
        *lock(&self.warning) = None;
        let value = self.query(statement).await?;
        match lock(&self.warning).take().inspect(|warning| transcript::received(warning)) {
            // It was committed, but a standby may not have it.
            Some(warning) if !self.options.ignores_warnings => {
                Err(RequestError::Unconfirmed(warning))
            }
            _ => Ok(value),
        }
    }

    /// Sends a statement, and returns the first column of its first row.
    async fn query(&self, statement: &str) -> Result<Option<String>> {
        transcript::sent(statement);
        let mut answer = Box::pin(self.client.simple_query(statement));
        let messages = match timeout(self.statement_timeout, &mut answer).await {
            Ok(messages) => messages,
            Err(_) => {
                let stream = open_stream(self.address).await?;
                // Ignore errors: the answer to the statement says what has happened.
                let _ = self.client.cancel_token().cancel_query_raw(stream, NoTls).await;
                answer.await
            }
        };
        record_answer(&messages);
        let messages = messages.map_err(|error| classify(&error))?;
        verify_form(statement, &messages)?;
        Ok(messages.iter().find_map(|message| match message {
            SimpleQueryMessage::Row(row) => row.try_get(0).ok()?.map(str::to_owned),
            _ => None,
        }))
    }
}

/// Checks that a query got one column of at most one row, and that another statement got no rows.
fn verify_form(statement: &str, messages: &[SimpleQueryMessage]) -> Result<()> {
    use SimpleQueryMessage::{CommandComplete, Row, RowDescription};
    let is_query = statement.starts_with("select") || statement.ends_with("returning 1");
    match (is_query, messages) {
        (false, [CommandComplete(_)]) | (true, [RowDescription(_), CommandComplete(_)]) => Ok(()),
        (true, [RowDescription(_), Row(row), CommandComplete(_)]) if row.len() == 1 => Ok(()),
        (true, [CommandComplete(_)]) => Err(unexpected(format!("no result set for `{statement}`"))),
        _ => Err(unexpected(format!("too many results for `{statement}`"))),
    }
}

/// Records the rows of an answer, or else the number of rows that it has changed, or the server's error.
fn record_answer(answer: &std::result::Result<Vec<SimpleQueryMessage>, tokio_postgres::Error>) {
    let messages = match answer {
        Ok(messages) => messages,
        Err(error) => {
            if let Some(error) = error.as_db_error() {
                let (message, code) = (error.message(), error.code().code());
                transcript::received(format!("{} {message} (SQLSTATE {code})", error.severity()));
            }
            return;
        }
    };
    let is_query = messages.iter().any(|it| matches!(it, SimpleQueryMessage::RowDescription(_)));
    for message in messages {
        match message {
            SimpleQueryMessage::Row(row) => transcript::received(match row.try_get(0) {
                Ok(Some(value)) => format!("'{value}'"),
                _ => "null".to_owned(),
            }),
            SimpleQueryMessage::CommandComplete(0) if is_query => transcript::received("no rows"),
            SimpleQueryMessage::CommandComplete(_) if is_query => {}
            SimpleQueryMessage::CommandComplete(0) => transcript::received("ok"),
            SimpleQueryMessage::CommandComplete(rows) => {
                transcript::received(format!("ok, {}", format_count(*rows, "row")));
            }
            _ => {}
        }
    }
}

/// A statement that inserts a value. If the key exists, it stores `combine` followed by the value.
fn upsert(table: &str, key: u64, value: i64, combine: &str) -> String {
    format!(
        "insert into {table} values ('k{key}', '{value}') \
         on conflict (key) do update set value = {combine} excluded.value"
    )
}

fn append(key: u64, value: i64) -> String {
    upsert("lists", key, value, "lists.value || ' ' ||")
}

fn classify(error: &tokio_postgres::Error) -> RequestError {
    const UNREADABLE: [&str; 2] =
        ["unexpected message from server", "error parsing response from server"];
    match error.as_db_error() {
        Some(error) => classify_code(error.code().code(), error.message()),
        None if with_causes(error).ends_with("password missing") => {
            RequestError::Denied("the server asks for a password; set `client-password`".to_owned())
        }
        // The library has no other way to tell these kinds.
        None if UNREADABLE.iter().any(|text| error.to_string().starts_with(text)) => {
            unexpected(with_causes(error))
        }
        None => RequestError::Disconnected(with_causes(error)),
    }
}

/// Classifies an error by its SQLSTATE (appendix A of PostgreSQL's manual). A cancellation, a
/// shutdown or an I/O error can be reported after the commit, so these leave the outcome open.
fn classify_code(code: &str, message: &str) -> RequestError {
    let text = excerpt(format!("{message} (SQLSTATE {code})"));
    match (code.get(..2), code) {
        // A login, a database, a table or a privilege is wrong.
        (Some("28" | "3D" | "42"), _) => RequestError::Denied(text),
        // A constraint, a read-only server, a serialization failure, a deadlock.
        (Some("23"), _) | (_, "25006" | "40001" | "40P01") => RequestError::Refused(text),
        _ => RequestError::Unknown(text),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_errors_that_roll_back_are_refusals() {
        for code in ["40001", "40P01", "25006", "23505"] {
            assert!(matches!(classify_code(code, ""), RequestError::Refused(_)), "{code}");
        }
        for code in ["57014", "57P01", "40003", "08007", "53100", "58030", "XX000", ""] {
            assert!(matches!(classify_code(code, ""), RequestError::Unknown(_)), "{code}");
        }
    }
}
