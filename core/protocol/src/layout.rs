//! A round's vector: where messages lie in it, and how it is masked and unmasked.
//!
//! [`params`] selects the [`slot`] or the [`coded`] layout. A client masks its vector in [`seal`], the aggregator
//! combines the envelopes in [`fold`], and the servers remove the pads in [`partial`].

pub mod coded;
pub mod fold;
pub mod params;
pub mod partial;
pub mod seal;
pub mod slot;
