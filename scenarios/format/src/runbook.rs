//! The values of `runbook`, and how many servers each procedure needs.

/// A page that has become part of `procedures/start-an-instance`. Files may name it, but it is never suggested.
pub(crate) const FORMER_PAGE: &str = "procedures/start-with-independent-operators";

/// A procedure: its name and the least number of servers with which it can be carried out.
pub(crate) const RUNBOOKS: &[(&str, u32)] = &[
    // Older names, which existing scenario files still use.
    // Three voters make a log's first round.
    ("running-a-committee-server#one-shot-command", 3),
    ("running-a-committee-server#environment-variables", 3),
    ("running-a-committee-server#naming-the-instance", 3),
    ("running-a-committee-server#what-a-healthy-startup-looks-like", 3),
    ("running-a-committee-server#graceful-shutdown", 3),
    ("running-a-committee-server#availability-warning", 3),
    // With three servers one may be away.
    ("rotations-and-upgrades#rolling-a-committee-server", 3),
    // Three that run, and the one to add.
    ("rotations-and-upgrades#adding-a-committee-server", 4),
    ("rotations-and-upgrades#removing-a-committee-server", 3),
    ("rotations-and-upgrades#rotating-a-committee-servers-long-term-key", 4),
    ("rotations-and-upgrades#rotating-the-committee-secret", 3),
    ("rotations-and-upgrades#rotating-round-parameters", 3),
    ("rotations-and-upgrades#rebuilding-a-tdx-image", 3),
    ("rotations-and-upgrades#retiring-and-replacing-an-instance", 3),
    ("rotations-and-upgrades#upgrading-the-binary", 3),
    ("operating#refusing-a-client", 3),
    ("operating#replacing-a-lost-disk", 3),
    ("operating#losing-most-disks", 3),
    ("operating#whom-the-aggregator-believes", 3),
    ("operating#replacing-the-aggregator", 3),
    ("operating#a-server-that-is-dead-for-good", 3),
    (FORMER_PAGE, 3),
    // The pages in docs/procedures.
    ("procedures/start-an-instance", 3),
    ("procedures/restart-a-server", 3),
    ("procedures/add-a-server", 4),
    ("procedures/remove-a-server", 3),
    ("procedures/rotate-a-server-key", 4),
    ("procedures/rotate-the-committee-secret", 3),
    ("procedures/change-round-parameters", 3),
    ("procedures/rebuild-a-tdx-image", 3),
    ("procedures/replace-an-instance", 3),
    ("procedures/upgrade-the-binary", 3),
    ("procedures/upgrade-with-a-restart", 3),
    ("procedures/diagnose-stalled-rounds", 3),
    ("procedures/handle-a-server-outage", 3),
    ("procedures/raise-the-participant-floor", 3),
    ("procedures/admit-a-member", 3),
    ("procedures/remove-a-member", 3),
    ("procedures/end-a-log", 3),
    ("procedures/retire-a-tdx-image", 3),
    ("procedures/move-a-node", 3),
    ("procedures/replace-an-operator", 4),
    ("procedures/run-an-open-deployment", 3),
    ("procedures/refuse-a-client", 3),
    ("procedures/find-a-disruptor", 3),
    ("procedures/give-a-member-a-new-key", 3),
    ("procedures/replace-the-aggregator", 3),
    ("procedures/add-a-standby-aggregator", 3),
    ("procedures/add-a-relay", 3),
    ("procedures/retire-a-dead-server", 3),
    ("procedures/replace-a-lost-disk", 3),
    ("procedures/recover-from-losing-most-disks", 3),
];
