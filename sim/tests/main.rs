//! The integration tests of this package. They are one binary, so that shared code is compiled and linked once.

mod background;
mod cases;
mod cli_surface;
mod cli_sweep;
mod commands;
mod consensus;
mod delivery;
mod effects;
mod ending;
mod engine_scenarios;
mod explaining;
mod first_run;
mod folder;
mod layers;
mod links;
mod live;
mod markers;
mod mutation;
mod procedures;
mod recommended;
mod rules;
mod small;
mod stored_formats;
mod support;
mod workspace;
mod world;
