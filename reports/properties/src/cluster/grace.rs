//! For how long a fault, a start or a change excuses a node.
//!
//! A period begins when the node's last fault ends, unless its description says otherwise. A longer period hides more
//! bugs, so each must follow from the timeouts of the protocol.
//!
//! # What excuses a missed round
//!
//! | what is missed | excuse | for how long |
//! | --- | --- | --- |
//! | one round, by a connected client | a fault at that client; a fault, restart, stall or operator's action at a server or an aggregator; a network delay that can make its envelope late | [`ROUNDS_SETTLE`] |
//! | one round, by a client | it has lost its link with the aggregator, declined a header, or was barred or rejected | the round that is due |
//! | more than [`ROUNDS_MISSED_MAX`] in a row, by any node | its own fault or start | [`REJOIN`] |
//! | [`THROTTLED_ROUNDS_MAX`] in a row, by a client with a throttled route | it has lost a link with an aggregator before | [`ROUTE_BACKOFF`] |
//! | the same | its records are not compact, and wait for the throttle | the time for [`THROTTLED_RECORDS`] |
//! | a round, by everyone, because it is abandoned | a fault, start, exit, stall or change of membership at any node | [`ROUNDS_SETTLE`] |
//! | the same | it had too few envelopes, or it ended at once after a server had declined a header | that round |
//! | any round, by a node | it has declined a header for a lasting reason, or was refused, barred or retired | until it takes part again |
//! | any round | some node has been Byzantine | the rest of the run |
//!
//! `participation` and `calm` check these rules, and list the facts that count as a change or a reason.

use core::time::Duration;

/// How long the effects of a fault or a change on rounds may last (`calm`, `participation`).
pub(crate) const ROUNDS_SETTLE: Duration = Duration::from_secs(45);

/// How long a node may take to rejoin the rounds after its start or a fault (`participation`).
pub(crate) const REJOIN: Duration = Duration::from_secs(60);

/// How many consecutive rounds may be finalized without a healthy node (`participation`). A server that was late is left
/// out of up to eight rosters, and a client or reader must find its aggregator again after a fault there.
pub(crate) const ROUNDS_MISSED_MAX: u64 = 12;

/// A client whose only fault is a throttled route is in one of so many rounds (`participation`).
pub(crate) const THROTTLED_ROUNDS_MAX: u64 = 10;

/// Those rounds begin once so many full records can have passed the throttle: one that was under way, and those of the
/// three rounds from which the client learns that it is left out (`participation`).
pub(crate) const THROTTLED_RECORDS: u64 = 4;

/// How long a client may keep its route after it has left one link, and the limit to which each further link doubles that
/// (`participation`).
pub(crate) const ROUTE_BACKOFF: [Duration; 2] = [Duration::from_secs(30), Duration::from_secs(10 * 60)];

/// The time within which a lost proposal is resent and committed, after a fault or a change at any server (`pace`).
pub(crate) const PROPOSAL_RESEND: Duration = Duration::from_secs(9);

/// How long after its start or a fault a node may be blamed for a stall, even if it has taken part since (`blame`).
pub(crate) const BLAME: Duration = Duration::from_secs(60);

/// How long a node needs after a freeze to process its queued input. Until then it may misjudge others (`blame`).
pub(crate) const INPUT_BACKLOG: Duration = Duration::from_secs(1);

/// How long a node that was paused takes to work through the connections that have queued up (`manners`).
pub(crate) const CONNECTION_BACKLOG: Duration = Duration::from_secs(5);

/// How long after a fault, start or exit anywhere a rate limit may still be exceeded, or a handshake may fail (`manners`).
pub(crate) const REJECTIONS: Duration = Duration::from_secs(30);

/// How long a dial or a connection that a fault or a crash has broken can keep a node from dialing again, which is the
/// idle timeout (`links`).
pub(crate) const BROKEN_CONNECTION: Duration = Duration::from_secs(10);

/// The longest time for a link or a delivery (`links`). It covers the idle timeout of a dead link, a failed dial and its
/// backoff, or the messages that are still queued when a fault ends.
pub(crate) const LINK_OR_DELIVERY: Duration = Duration::from_secs(30);

/// How long a client may handle its timers late. A suspension delays those that were set before it (`receipts`).
pub(crate) const CLIENT_TIMERS: Duration = Duration::from_secs(10);

/// How long a server with a fault may take to notice a new allow-list, or to act on what it knows (`votes`).
pub(crate) const SERVER_REACTION: Duration = Duration::from_secs(60);

/// The time after a fault anywhere in which dead links end and new ones are made (`reading`).
pub(crate) const READER_LINKS: Duration = Duration::from_secs(30);

/// The time in which a linked node gets the records that it lacks: it asks every second, and for signatures every four
/// seconds (`reading`).
pub(crate) const RECORD_FETCH: Duration = Duration::from_secs(7);

/// How long the aggregator in use may take to have its links and its disk back (`reading`).
pub(crate) const AGGREGATOR_RECOVERY: Duration = Duration::from_secs(12);

/// How long two aggregators may take to find each other, and to compare and exchange their files (`reading`).
pub(crate) const HISTORY_EXCHANGE: Duration = Duration::from_secs(30);

/// How long after overlapping disturbances a node may still report any of their causes: dead links end, and are dialed again
/// (`status`, `blame`).
pub(crate) const HEALING: Duration = Duration::from_secs(20);

/// How long after a change anywhere the aggregator may still count a client that has left: its link and its registration
/// expire (`status`).
pub(crate) const CLIENT_COUNT: Duration = Duration::from_secs(75);
