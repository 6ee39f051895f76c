//! Tracks background writes of small files in the state folder, so that they neither overlap nor repeat.

/// The content of such a file. Allows one write at a time, and only when the content has changed.
#[derive(Debug, Default)]
pub struct Written<T> {
    /// The content that is on disk, or is being written.
    value: T,
    is_under_way: bool,
}

impl<T: Clone + Default + PartialEq> Written<T> {
    /// Starts from the file's current content.
    pub const fn new(value: T) -> Self {
        Self { value, is_under_way: false }
    }

    /// Whether a write is running.
    pub const fn is_under_way(&self) -> bool {
        self.is_under_way
    }

    /// Whether `value` must be written now. If so, the caller calls [`Self::end`] when the write finishes.
    pub fn begin(&mut self, value: &T) -> bool {
        let begins = !self.is_under_way && self.value != *value;
        if begins {
            self.value = value.clone();
            self.is_under_way = true;
        }
        begins
    }

    /// Marks the running write as finished.
    pub fn end(&mut self) {
        assert!(self.is_under_way, "a write ended without being started");
        self.is_under_way = false;
    }

    /// Asserts a condition on the content that is on disk, or is being written.
    pub(super) fn check_state(&self, is_right: impl FnOnce(&T) -> bool) {
        assert!(
            is_right(&self.value),
            "a file in the state folder has the wrong {}",
            core::any::type_name::<T>()
        );
    }

    /// Marks the file's content as unknown.
    pub fn forget(&mut self) {
        self.value = T::default();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_changes_are_written_one_after_the_other() {
        let mut written = Written::new(1);
        assert!(!written.begin(&1), "it is there");
        assert!(written.begin(&2) && !written.begin(&3), "one at a time");
        written.end();
        assert!(!written.begin(&2) && written.begin(&3));
        written.end();
        written.forget();
        assert!(written.begin(&3), "the content is unknown");
    }
}
