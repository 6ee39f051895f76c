//! A second operator action that begins before the first one has settled.

use zipnet_scenarios_format::node::Role;

use super::Committee;

/// An action that returns whether it was possible.
pub(super) type Action = fn(&mut Committee) -> bool;

/// The actions that move no vote. Each may follow any other action at once.
pub(super) const KEEP_VOTES: [Action; 7] = [
    Committee::refuse,
    |it| it.pardon() || it.refuse() && it.pardon(),
    |it| it.a_spare(Role::Client).is_some_and(|node| it.join(node)),
    |it| it.operators.is_some() && it.delist(),
    |it| it.operators.is_some() && always(it, Committee::misname),
    |it| it.aggregators().len() > 1 && always(it, Committee::switch),
    |it| always(it, Committee::transfer),
];

/// The actions that cost a vote for a while. Two of them together could cost the majority.
const COST_A_VOTE: [Action; 3] = [Committee::remove, Committee::lose, Committee::replace_disk];

impl Committee {
    /// Two actions in quick succession, of which at most one costs a vote.
    pub(super) fn overlap(&mut self) {
        self.settle();
        self.is_hurried = true;
        let harmless = [&KEEP_VOTES[..], &[Self::add as Action; 2]].concat();
        let (first, second) = match self.random.below(3) {
            0 => ([&COST_A_VOTE[..], &harmless[..1]].concat(), harmless),
            1 => {
                (KEEP_VOTES.to_vec(), [&COST_A_VOTE[..], &[Self::rotate as Action], &harmless[..1]].concat())
            }
            _ => (harmless.clone(), harmless),
        };
        self.one_of(first);
        let millis = self.random.range(1, 2_000);
        self.step(
            "meanwhile",
            "The operator goes on without waiting for the result.",
            &format!("do.wait = {{ for = \"{millis}ms\" }}"),
        );
        if self.random.permille(250) {
            self.restart_one_of(&self.servers());
        } else {
            self.one_of(second);
        }
        self.is_hurried = false;
    }

    /// Waits for a settled committee, unless actions overlap.
    pub(super) fn prepare(&mut self) {
        if !self.is_hurried {
            self.settle();
        }
    }

    /// Appends a step that acts and, unless actions overlap, waits for the result.
    pub(super) fn change(&mut self, id: &str, say: &str, act: &str, until: &str) {
        if self.is_hurried {
            self.step(id, say, act);
        } else {
            self.act_and_wait(id, say, act, until);
        }
    }

    /// Appends a random one of these actions that is possible.
    pub(super) fn one_of(&mut self, mut actions: Vec<Action>) {
        self.random.shuffle(&mut actions);
        _ = actions.into_iter().any(|action| action(self));
    }
}

pub(super) fn always(committee: &mut Committee, action: fn(&mut Committee)) -> bool {
    action(committee);
    true
}
