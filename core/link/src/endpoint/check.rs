//! The invariants of an endpoint between two events. A node that breaks one exits rather than mislead its peers.

use zipnet_core::types::time::Time;

use super::{Driver, Endpoint, QUIET_HOUSEKEEPING};
use crate::host::Host;

impl<H: Host> Endpoint<H> {
    /// Called after everything that was due at `ticked` has been done. It runs after every event, so its cost must not
    /// depend on the number of peers.
    pub(super) fn check(&self, ticked: Time) {
        let now = self.host.now();
        assert!(self.due() > ticked, "a timer due at {:?} was missed by the tick at {ticked:?}", self.due());
        assert!(
            self.housekeeping_at <= now.after(QUIET_HOUSEKEEPING),
            "housekeeping is scheduled too late: for {:?} at {now:?}",
            self.housekeeping_at
        );
        assert!(
            self.announce_at <= now.after(self.config.announce_interval),
            "the announcement is scheduled too late: for {:?} at {now:?}",
            self.announce_at
        );
        assert!(self.started <= now, "the start time {:?} is after the current time {now:?}", self.started);
        assert!(!self.members.contains(&self.own.peer), "the node reserves a connection for its own peer id");
        self.links.check();
    }

    /// Called after housekeeping, and only in the simulator, so it may visit the whole state.
    pub(super) fn check_state(&self, driver: &dyn Driver<H>, now: Time) {
        self.check_state_of_connections(driver, now);
        self.check_state_of_refusals(now);
        self.check_state_of_peers(driver, now);
        self.check_state_of_addresses(now);
        self.check_state_of_statements(now);
        self.check_state_of_evidence(driver, now);
        driver.check_state(self, now);
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use zipnet_core::types::id::Role;

    use super::*;
    use crate::config::{Build, Config};
    use crate::endpoint::Startup;
    use crate::sample::{Offline, broken};

    type Row = (&'static str, fn(&mut Endpoint<Offline>));

    #[test]
    fn each_invariant_is_checked() {
        let table: [Row; 6] = [
            ("", |_| {}),
            ("a timer due at Time(0) was missed by the tick at Time(0)", |it| it.housekeeping_at = Time(0)),
            ("housekeeping is scheduled too late: for Time(18446744073709551615) at Time(0)", |it| {
                it.housekeeping_at = Time::NEVER
            }),
            ("the announcement is scheduled too late: for Time(18446744073709551615) at Time(0)", |it| {
                it.announce_at = Time::NEVER
            }),
            ("the start time Time(1) is after the current time Time(0)", |it| it.started = Time(1)),
            ("the node reserves a connection for its own peer id", |it| _ = it.members.insert(it.own.peer)),
        ];
        let env = BTreeMap::from([("ZIPNET_INSTANCE".to_owned(), "acme.mainnet".to_owned())]);
        let (config, _) = Config::from_env(Role::Client, &env, Build::CURRENT).unwrap();
        let runtime = tokio::runtime::Builder::new_current_thread().enable_time().build().unwrap();
        for (message, change) in table {
            let started =
                async { Startup::new(&Offline, &config, Vec::new()).await.finish(Vec::new()).await };
            let mut endpoint = runtime.block_on(started).unwrap();
            endpoint.housekeeping_at = Time(1);
            change(&mut endpoint);
            assert_eq!(broken(|| endpoint.check(Time(0))), message);
        }
    }
}
