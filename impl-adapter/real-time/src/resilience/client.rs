//! A client that retries requests, queues writes that it cannot deliver, and remembers answers.

use super::{Operation, SERVER, Service};
use crate::{Task, Transport, lock};
use std::collections::{BTreeMap, VecDeque};
use std::fmt;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::sync::oneshot;
use tokio::time::{sleep, timeout};

/// How a client deals with a service that doesn't answer.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Policy {
    /// Timeout for the answer to one attempt.
    pub attempt_timeout: Duration,
    /// Number of attempts after the first one.
    pub retries: u32,
    /// Pause before the first retry; doubled for each further one.
    pub retry_pause: Duration,
    /// Whether operations that could not be delivered are queued.
    pub queues_undelivered: bool,
    /// How long a service may take to serve a client that comes back. The fastest of ten attempts
    /// counts.
    pub reconnect_time: Duration,
}

impl Default for Policy {
    fn default() -> Policy {
        Policy {
            attempt_timeout: Duration::from_millis(150),
            retries: 3,
            retry_pause: Duration::from_millis(10),
            queues_undelivered: true,
            reconnect_time: Duration::from_millis(100),
        }
    }
}

impl Policy {
    /// The longest time that a call can take.
    #[must_use]
    pub fn max_call_time(&self) -> Duration {
        self.attempt_timeout * (self.retries + 1) + self.retry_pause * ((1 << self.retries) - 1)
    }
}

/// Why a call failed.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum CallError {
    /// The service could not be reached, or didn't answer in time, in all attempts.
    Unreachable(String),
    /// The service refused the operation for this reason. Retrying would not help.
    Refused(String),
}

impl fmt::Display for CallError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            CallError::Unreachable(why) => write!(f, "unreachable: {why}"),
            CallError::Refused(why) => write!(f, "refused: {why}"),
        }
    }
}

/// Counters of a client.
#[derive(Clone, Copy, Default, PartialEq, Eq, Debug)]
pub struct ClientCounters {
    /// Attempts after the first one.
    pub retries: u64,
    /// Operations that were queued for later.
    pub queued: u64,
    /// Operations that were queued and then delivered.
    pub delivered: u64,
    /// Answers from the cache.
    pub cached: u64,
}

#[derive(Default)]
struct AtomicCounters {
    retries: AtomicU64,
    queued: AtomicU64,
    delivered: AtomicU64,
    cached: AtomicU64,
}

/// The id of the next request. All clients of this process share it, so that a service can
/// recognise a repeated request by its id, whichever connection it comes from.
static NEXT_ID: AtomicU64 = AtomicU64::new(1);

type Waiting = Arc<Mutex<BTreeMap<u64, oneshot::Sender<Result<String, String>>>>>;

/// A client of a service, with its own connection.
pub struct Client<S: Service, T: Transport> {
    service: Arc<S>,
    transport: Arc<T>,
    policy: Policy,
    waiting: Waiting,
    /// Operations that could not be delivered, each with the id of its request.
    queue: Mutex<VecDeque<(u64, Operation)>>,
    /// The last answer to each operation.
    cache: Mutex<BTreeMap<Operation, String>>,
    counts: AtomicCounters,
    _listener: Task,
}

impl<S: Service, T: Transport> Client<S, T> {
    /// Creates a client that talks to the service through this transport.
    pub fn new(service: Arc<S>, transport: Arc<T>, policy: Policy) -> Client<S, T> {
        let waiting = Waiting::default();
        let waiting_answers = Arc::clone(&waiting);
        let (receiver, answering_service) = (Arc::clone(&transport), Arc::clone(&service));
        let listener = Task::spawn(async move {
            while let Ok((_, frame)) = receiver.receive().await {
                // Answers after the client's timeout are dropped.
                if let Some((id, answer)) = answering_service.answer(&frame)
                    && let Some(waiter) = lock(&waiting_answers).remove(&id)
                {
                    let _ = waiter.send(answer);
                }
            }
        });
        Client {
            service,
            transport,
            policy,
            waiting,
            queue: Mutex::default(),
            cache: Mutex::default(),
            counts: AtomicCounters::default(),
            _listener: listener,
        }
    }

    /// Sends a request, and repeats it with the same id if there is no answer.
    ///
    /// # Errors
    /// All attempts failed, or the service refused the operation.
    pub async fn call(&self, operation: Operation) -> Result<String, CallError> {
        self.call_as(NEXT_ID.fetch_add(1, Ordering::Relaxed), operation).await
    }

    async fn call_as(&self, id: u64, operation: Operation) -> Result<String, CallError> {
        let mut pause = self.policy.retry_pause;
        let mut retries = 0;
        loop {
            match self.attempt(id, operation).await {
                Err(CallError::Unreachable(_)) if retries < self.policy.retries => {
                    retries += 1;
                    self.counts.retries.fetch_add(1, Ordering::Relaxed);
                    sleep(pause).await;
                    pause *= 2;
                }
                Ok(answer) => {
                    lock(&self.cache).insert(operation, answer.clone());
                    return Ok(answer);
                }
                refused => return refused,
            }
        }
    }

    /// Like [`Client::call`], but queues the operation if it could not be delivered.
    ///
    /// # Errors
    /// The same as [`Client::call`].
    pub async fn call_or_queue(&self, operation: Operation) -> Result<String, CallError> {
        let id = NEXT_ID.fetch_add(1, Ordering::Relaxed);
        let answer = self.call_as(id, operation).await;
        if matches!(answer, Err(CallError::Unreachable(_))) {
            self.counts.queued.fetch_add(1, Ordering::Relaxed);
            if self.policy.queues_undelivered {
                lock(&self.queue).push_back((id, operation));
            }
        }
        answer
    }

    /// The cached answer to an operation, without asking the service.
    pub fn cached_answer(&self, operation: Operation) -> Option<String> {
        let answer = lock(&self.cache).get(&operation).cloned();
        if answer.is_some() {
            self.counts.cached.fetch_add(1, Ordering::Relaxed);
        }
        answer
    }

    /// Delivers queued operations in order, until one fails.
    ///
    /// # Errors
    /// The service could not be reached; the failed operation and all later ones stay queued.
    pub async fn deliver_queued(&self) -> Result<(), CallError> {
        loop {
            let Some((id, operation)) = lock(&self.queue).front().copied() else { return Ok(()) };
            match self.call_as(id, operation).await {
                Err(refusal @ CallError::Unreachable(_)) => return Err(refusal),
                _ => {
                    lock(&self.queue).pop_front();
                    self.counts.delivered.fetch_add(1, Ordering::Relaxed);
                }
            }
        }
    }

    /// The current values of the counters.
    pub fn counters(&self) -> ClientCounters {
        let AtomicCounters { retries, queued, delivered, cached } = &self.counts;
        let load = |count: &AtomicU64| count.load(Ordering::Relaxed);
        ClientCounters {
            retries: load(retries),
            queued: load(queued),
            delivered: load(delivered),
            cached: load(cached),
        }
    }

    /// Makes one attempt.
    async fn attempt(&self, id: u64, operation: Operation) -> Result<String, CallError> {
        let (answered, answer) = oneshot::channel();
        lock(&self.waiting).insert(id, answered);
        let frame = self.service.request(id, operation);
        let exchange = async {
            let sent = self.transport.send(SERVER, frame).await;
            sent.map_err(|error| CallError::Unreachable(error.to_string()))?;
            let closed = |_| CallError::Unreachable("the client is closed".to_owned());
            answer.await.map_err(closed)?.map_err(CallError::Refused)
        };
        let outcome = timeout(self.policy.attempt_timeout, exchange).await;
        lock(&self.waiting).remove(&id);
        outcome.unwrap_or_else(|_| {
            let waited = self.policy.attempt_timeout.as_millis();
            Err(CallError::Unreachable(format!("no answer within {waited} ms")))
        })
    }
}
