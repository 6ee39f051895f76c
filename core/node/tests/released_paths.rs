//! Modules and types that were moved or renamed still resolve under their released paths.
#![expect(unused_imports, reason = "compiling the imports is the test")]

mod protocol {
    use zipnet_core::aggregator::{Believed, relay};
    use zipnet_core::committee::{REFUSED_MIN, REFUSED_SHARE, refused_max};
    use zipnet_core::delegation::Delegation;
    use zipnet_core::instance::{Instance, InstanceError, machine_signature};
    use zipnet_core::machine::Abandonment;
    use zipnet_core::message::Standing;
    use zipnet_core::pad::End;
    use zipnet_core::series::Repeat;
    use zipnet_core::{
        attestation, bitmap, broadcast, checkpoint, coded, compact, countersign, descriptor, digest,
        evidence, fold, id, inclusion, key, params, partial, parts, random, refused, registry, seal, signed,
        signing, slot, time, tree,
    };
}

mod link {
    use zipnet_link::admit::counterparts::ASKED_MAX;
    use zipnet_link::admit::duplicates::ConnectionId;
    use zipnet_link::limits::Standing;
    use zipnet_link::reader::Consumer;
    use zipnet_link::status::Matter;
    use zipnet_link::{
        attestation, client, consensus, descriptor, driver, founding, frame, gossip, machine, members,
        own_rounds, rate_limit, remembered, runner, succession, transport, tuning,
    };
}

mod node {
    use zipnet_node::consensus::Believed;
    use zipnet_node::consensus::guard::{Believed as _, Office};
    use zipnet_node::slots::{Door, Slots, Standing};
    use zipnet_node::{
        admit, allowance, attestation, believed, config, descriptor, founding, frame, kept, members,
        migration, plan, remembered, status, succession, tuning,
    };
}
