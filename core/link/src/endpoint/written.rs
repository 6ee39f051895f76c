//! Small things that a file of the state folder keeps for the next process.

/// What such a file holds. There is one write at a time, and only of what has changed.
#[derive(Debug, Default)]
pub struct Written<T> {
    /// On disk, or about to be.
    value: T,
    is_under_way: bool,
}

impl<T: Clone + Default + PartialEq> Written<T> {
    /// The file holds this.
    pub const fn new(value: T) -> Self {
        Self { value, is_under_way: false }
    }

    /// Whether a write is running.
    pub const fn is_under_way(&self) -> bool {
        self.is_under_way
    }

    /// Whether this has to be written now. Whoever is told so calls [`Self::end`] once that is over.
    pub fn begin(&mut self, value: &T) -> bool {
        let begins = !self.is_under_way && self.value != *value;
        if begins {
            self.value = value.clone();
            self.is_under_way = true;
        }
        begins
    }

    /// A write has come to its end.
    pub fn end(&mut self) {
        assert!(self.is_under_way, "a write ends that nobody has begun");
        self.is_under_way = false;
    }

    /// Nothing is known of what the file holds.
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
        assert!(written.begin(&3), "nobody knows whether it is there");
    }
}
