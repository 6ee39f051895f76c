//! A file lock that ends when it is dropped.

use std::fs::{File, TryLockError};

/// Closing the file would not be enough: a child process that another thread is spawning shares the lock until its `exec`.
#[derive(Debug)]
pub struct FileLock(File);

impl FileLock {
    /// Locks a file without waiting.
    ///
    /// # Errors
    /// If it is locked already, or cannot be locked.
    pub fn exclusive(file: File) -> Result<Self, TryLockError> {
        file.try_lock().map(|()| Self(file))
    }

    pub(crate) fn shared(file: File) -> Result<Self, TryLockError> {
        file.try_lock_shared().map(|()| Self(file))
    }

    pub(crate) const fn file(&self) -> &File {
        &self.0
    }
}

impl Drop for FileLock {
    fn drop(&mut self) {
        // If this fails, closing the last descriptor still releases the lock.
        drop(self.0.unlock());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_copy_of_the_descriptor_does_not_keep_the_lock() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let lock = FileLock::exclusive(file.reopen().unwrap()).unwrap();
        let _inherited = lock.file().try_clone().unwrap();
        assert!(matches!(FileLock::shared(file.reopen().unwrap()), Err(TryLockError::WouldBlock)));
        drop(lock);
        FileLock::exclusive(file.reopen().unwrap()).unwrap();
    }
}
