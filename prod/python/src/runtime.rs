//! Runs Rust futures for asyncio, and keeps their threads out of an interpreter that is exiting.

use std::pin::Pin;
use std::sync::{OnceLock, PoisonError, RwLock};

use pyo3::exceptions::PyRuntimeError;
use pyo3::prelude::*;
use pyo3_async_runtimes::tokio::get_runtime;
use pyo3_async_runtimes::{TaskLocals, generic};
use tokio::task::{JoinError, JoinHandle};

/// The process that started the runtime. A forked child has none of its threads.
static OWNER: OnceLock<u32> = OnceLock::new();

/// Whether the interpreter is exiting. A runtime thread holds a read lock while it calls Python.
static EXITING: RwLock<bool> = RwLock::new(false);

/// Starts `future` and returns an asyncio future for its result. Cancelling that one drops `future`.
pub(crate) fn awaitable<T: for<'py> IntoPyObject<'py> + Send + 'static>(
    py: Python<'_>,
    future: impl Future<Output = PyResult<T>> + Send + 'static,
) -> PyResult<Bound<'_, PyAny>> {
    if *OWNER.get_or_init(std::process::id) != std::process::id() {
        return Err(PyRuntimeError::new_err(
            "zipnet was used before this process was forked; use the \"spawn\" start method",
        ));
    }
    // Blocking here with the GIL could deadlock with `shut_down`, the only writer.
    if !EXITING.try_read().is_ok_and(|exiting| !*exiting) {
        return Err(PyRuntimeError::new_err("zipnet cannot be used while the interpreter exits"));
    }
    generic::future_into_py::<Guarded, _, _>(py, future)
}

/// Like [`awaitable`], but `future` runs to its end even after a cancellation.
pub(crate) fn shielded<T: for<'py> IntoPyObject<'py> + Send + 'static>(
    py: Python<'_>,
    future: impl Future<Output = PyResult<T>> + Send + 'static,
) -> PyResult<Bound<'_, PyAny>> {
    awaitable(py, async {
        tokio::spawn(future).await.map_err(|panic| PyRuntimeError::new_err(panic.to_string()))?
    })
}

/// Waits for the runtime threads that are calling Python, and stops further calls. It must run before finalization, when
/// Python before 3.14 ends such threads with `pthread_exit`, which aborts the process if Rust frames are on the stack.
#[pyfunction]
pub(crate) fn shut_down(py: Python<'_>) {
    if OWNER.get() == Some(&std::process::id()) {
        py.detach(|| *EXITING.write().unwrap_or_else(PoisonError::into_inner) = true);
    }
}

/// The tokio runtime of pyo3-async-runtimes, which calls Python only from `spawn_blocking`.
struct Guarded;

impl generic::Runtime for Guarded {
    type JoinError = JoinError;
    type JoinHandle = JoinHandle<()>;

    fn spawn<F: Future<Output = ()> + Send + 'static>(future: F) -> JoinHandle<()> {
        get_runtime().spawn(future)
    }

    fn spawn_blocking<F: FnOnce() + Send + 'static>(call_python: F) -> JoinHandle<()> {
        get_runtime().spawn_blocking(|| {
            let exiting = EXITING.read().unwrap_or_else(PoisonError::into_inner);
            if !*exiting {
                call_python();
            }
        })
    }
}

// Task locals are only needed to await Python from Rust, which this crate never does.
impl generic::ContextExt for Guarded {
    fn scope<F: Future<Output = R> + Send + 'static, R>(
        _: TaskLocals,
        future: F,
    ) -> Pin<Box<dyn Future<Output = R> + Send>> {
        Box::pin(future)
    }

    fn get_task_locals() -> Option<TaskLocals> {
        None
    }
}
