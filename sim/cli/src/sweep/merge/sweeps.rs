//! Groups shards into sweeps, and accounts for every run that these were to make.

use std::collections::{BTreeMap, BTreeSet};

use zipnet_reports_format::Plan;

use super::shards::Shard;
use crate::sweep::selection::Selected;

/// The scenarios and seeds that were to be run, and the number of shards.
fn work(shard: &Shard) -> (Option<&[String]>, Option<[u64; 2]>, u64) {
    let plan = shard.sweep.plan.as_ref();
    (plan.map(|plan| &plan.scenarios[..]), plan.and_then(|plan| plan.seeds), shard.share().1)
}

/// The shards of each sweep. They have the same work, build and mode.
pub(super) fn of(shards: &[Shard]) -> Vec<Vec<&Shard>> {
    let mut sweeps = BTreeMap::<_, Vec<_>>::new();
    for shard in shards {
        sweeps.entry((work(shard), &shard.sweep.build.binary, &shard.mode)).or_default().push(shard);
    }
    sweeps.into_values().collect()
}

/// How many shards there should be, and the first reason why these are not the whole.
pub(super) fn account(sweeps: &[Vec<&Shard>], scenarios: &[Selected]) -> (u64, Option<String>) {
    let all = || sweeps.iter().flatten().copied();
    let stopped = all().find_map(|shard| Some(format!("in a shard: {}", shard.sweep.stopped.as_ref()?)));
    let edited = all().find(|shard| !shard.is_whole(scenarios));
    let mut missing =
        stopped.or(edited.map(|it| format!("lines are missing or were changed before {}", it.place)));
    let mut expected = 0_u64;
    for shards in sweeps {
        let (first, parts) = (shards[0], shards[0].share().1);
        // Older results have no plan. Several such sweeps need each share equally often.
        let mut times: BTreeMap<u64, u64> = BTreeMap::new();
        shards.iter().for_each(|shard| *times.entry(shard.share().0).or_default() += 1);
        let most = times.values().copied().max().unwrap_or(0);
        expected = expected.saturating_add(most.saturating_mul(parts));
        let absent = (1..=parts).find(|index| times.get(index) != Some(&most));
        let mut runs = shards.iter().flat_map(|shard| shard.runs.values().flatten());
        let compared_none = first.mode.unlink && !runs.any(|run| run.unlinked || run.failure.is_some());
        missing = missing
            .or(absent.map(|index| why_absent(first, index, all())))
            .or_else(|| unmade(first.sweep.plan.as_ref()?, shards, scenarios))
            .or_else(|| compared_none.then(|| "--unlink compared no run".to_owned()));
    }
    (expected, missing)
}

/// Says that the sweep of `own` lacks a shard, and how a shard that might be taken for it differs.
fn why_absent<'a>(own: &Shard, index: u64, mut all: impl Iterator<Item = &'a Shard>) -> String {
    let first = own.sweep.plan.as_ref().and_then(|plan| plan.scenarios.first());
    let of = first.map(|first| format!(" from the sweep of {first}")).unwrap_or_default();
    let conditions = |shard: &Shard| format!("build {} ({})", shard.sweep.build.short(), shard.mode);
    let other =
        all.find(|it| work(it) == work(own) && it.share().0 == index && conditions(it) != conditions(own));
    let hint = other.map(|it| format!(" with {}: {} has {}", conditions(own), it.place, conditions(it)));
    format!("shard {index}/{} is missing{of}{}", own.share().1, hint.unwrap_or_default())
}

/// A run of the plan that none of its shards has.
fn unmade(plan: &Plan, shards: &[&Shard], scenarios: &[Selected]) -> Option<String> {
    plan.scenarios.iter().find_map(|path| {
        let runs = shards.iter().filter_map(|shard| shard.runs.get(path)).flatten();
        let seeds: BTreeSet<_> = runs.map(|run| run.seed).collect();
        let is_canary = scenarios.iter().any(|scenario| scenario.path == *path && scenario.canary.is_some());
        let planned = plan.seeds.filter(|_| !is_canary);
        let seed = planned.and_then(|[first, last]| (first..=last).find(|seed| !seeds.contains(seed)));
        let none = seeds.is_empty().then(|| format!("no shard has a run of {path}"));
        none.or(seed.map(|seed| format!("no shard has seed {seed} of {path}")))
    })
}
