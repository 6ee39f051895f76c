//! The status of a platform's trusted computing base (TCB), and the components that are below Intel's newest TCB level.

use core::fmt;

use dcap_qvl::intel::PckExtension;
use dcap_qvl::{SvnComponent, SvnShortfall, TcbInfo, TcbLevel, TcbStatus};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::collateral::Collateral;
use crate::quote::Quote;

/// A platform's TCB status, as Intel names it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Status {
    /// The platform needs no update.
    UpToDate,
    /// Software in the guest must apply mitigations.
    SWHardeningNeeded,
    /// The platform needs a configuration change.
    ConfigurationNeeded,
    /// Both a configuration change and software mitigations are needed.
    ConfigurationAndSWHardeningNeeded,
    /// The platform needs an update.
    OutOfDate,
    /// The platform needs an update and a configuration change.
    OutOfDateConfigurationNeeded,
    /// The platform was updated after the guest started.
    TDRelaunchAdvised,
    /// The platform was updated after the guest started, and needs a configuration change.
    TDRelaunchAdvisedConfigurationNeeded,
    /// Intel has revoked this TCB level.
    Revoked,
}

impl Status {
    /// The stable number that represents the status in a manifest's digest.
    #[must_use]
    pub const fn code(self) -> u8 {
        match self {
            Self::UpToDate => 0,
            Self::SWHardeningNeeded => 1,
            Self::ConfigurationNeeded => 2,
            Self::ConfigurationAndSWHardeningNeeded => 3,
            Self::OutOfDate => 4,
            Self::OutOfDateConfigurationNeeded => 5,
            Self::TDRelaunchAdvised => 6,
            Self::TDRelaunchAdvisedConfigurationNeeded => 7,
            Self::Revoked => 8,
        }
    }

    /// Whether the platform needs an update, in which case the manifest's grace period applies.
    #[must_use]
    pub const fn is_out_of_date(self) -> bool {
        matches!(self, Self::OutOfDate | Self::OutOfDateConfigurationNeeded)
    }

    pub(crate) const fn of(status: TcbStatus) -> Self {
        match status {
            TcbStatus::UpToDate => Self::UpToDate,
            TcbStatus::SWHardeningNeeded => Self::SWHardeningNeeded,
            TcbStatus::ConfigurationNeeded => Self::ConfigurationNeeded,
            TcbStatus::ConfigurationAndSWHardeningNeeded => Self::ConfigurationAndSWHardeningNeeded,
            TcbStatus::OutOfDate => Self::OutOfDate,
            TcbStatus::OutOfDateConfigurationNeeded => Self::OutOfDateConfigurationNeeded,
            TcbStatus::TDRelaunchAdvised => Self::TDRelaunchAdvised,
            TcbStatus::TDRelaunchAdvisedConfigurationNeeded => Self::TDRelaunchAdvisedConfigurationNeeded,
            TcbStatus::Revoked => Self::Revoked,
        }
    }
}

impl fmt::Display for Status {
    /// Writes Intel's spelling, which is the name of the variant.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(self, f)
    }
}

/// The update that raises a component's security version.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Lift {
    /// An update of BIOS or microcode.
    Firmware,
    /// An update of the TDX module, followed by a restart of the guest.
    TdxModule,
    /// An update of Intel's quote service on the host.
    QuoteService,
}

impl fmt::Display for Lift {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Firmware => "update BIOS or microcode",
            Self::TdxModule => "update the TDX module and start the guest again",
            Self::QuoteService => "update Intel's quote service on the host",
        })
    }
}

/// A component whose security version is below that of the newest TCB level.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Shortfall {
    /// Intel's name for the component, with its index if it has one.
    pub component: String,
    /// The platform's version.
    pub have: u16,
    /// The version of the newest level.
    pub need: u16,
    /// The update that raises it.
    pub lift: Lift,
}

impl fmt::Display for Shortfall {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { component, have, need, lift } = self;
        write!(f, "{component}: have {have}, need {need}; {lift}")
    }
}

/// Lists the components of a quote's platform that are below the newest TCB level in `collateral`. Components that
/// cannot be compared are omitted.
pub(crate) fn shortfalls(
    quote: &Quote<'_>,
    platform: &PckExtension,
    collateral: &Collateral,
) -> Vec<Shortfall> {
    let tee = quote.tee_tcb_svn();
    let info = collateral.tcb_info();
    let mut found = Vec::new();
    let newest = |level: &&TcbLevel| level.tcb_status != TcbStatus::Revoked;
    let components = |level: &TcbLevel| {
        (level.tcb.sgx_components.clone(), level.tcb.pce_svn, level.tcb.tdx_components.clone())
    };
    if let Some(level) = info.tcb_levels.iter().filter(newest).max_by_key(|level| components(level)) {
        let missing = level.shortfalls(&platform.cpu_svn, platform.pce_svn, Some(&tee)).unwrap_or_default();
        found.extend(missing.into_iter().map(|missing| named(missing, level, collateral)));
    }
    let module = info.tdx_module_identity(&tee).ok().flatten();
    if let Some(missing) = module.and_then(|module| module.tcb_levels.first()?.shortfall(&tee)) {
        let component = "TDX module".to_owned();
        found.push(Shortfall { component, have: missing.have, need: missing.needs, lift: Lift::TdxModule });
    }
    let enclave = collateral.qe_identity().tcb_levels.first().map_or(0, |level| level.tcb.isvsvn);
    if quote.enclave_svn() < enclave {
        let component = "TD quoting enclave".to_owned();
        found.push(Shortfall {
            component,
            have: quote.enclave_svn(),
            need: enclave,
            lift: Lift::QuoteService,
        });
    }
    found
}

/// The lowest version that Intel lists for this TDX module family, or `None` if the family is not listed.
pub(crate) fn module_version_min(info: &TcbInfo, tee: &[u8; 16]) -> Option<u8> {
    let module = info.tdx_module_identity(tee).ok().flatten()?;
    module.tcb_levels.iter().map(|level| level.tcb.isvsvn).min()
}

fn named(missing: SvnShortfall, level: &TcbLevel, collateral: &Collateral) -> Shortfall {
    let (list, place, kind) = match missing.component {
        SvnComponent::Sgx(place) => ("sgxtcbcomponents", place, "SGX"),
        SvnComponent::Tdx(place) => ("tdxtcbcomponents", place, "TDX"),
        SvnComponent::PceSvn => return plain(missing, "PCE", Lift::QuoteService),
        SvnComponent::TdxModuleIsvSvn => return plain(missing, "TDX module", Lift::TdxModule),
    };
    let name = component_name(collateral, level, list, usize::from(place));
    let lift = if name.contains("TDX Module") { Lift::TdxModule } else { Lift::Firmware };
    let component =
        if name.is_empty() { format!("{kind} {place}") } else { format!("{kind} {place} ({name})") };
    Shortfall { component, have: missing.have, need: missing.needs, lift }
}

fn plain(missing: SvnShortfall, name: &str, lift: Lift) -> Shortfall {
    Shortfall { component: name.to_owned(), have: missing.have, need: missing.needs, lift }
}

/// Intel's name for a component: its type, or else its category. `dcap-qvl` drops both, so the JSON is parsed again.
fn component_name(collateral: &Collateral, level: &TcbLevel, list: &str, place: usize) -> String {
    let info: Value = serde_json::from_str(&collateral.inner().tcb_info).unwrap_or_default();
    let at = collateral.tcb_info().tcb_levels.iter().position(|one| one == level).unwrap_or_default();
    let component = &info["tcbLevels"][at]["tcb"][list][place];
    let name = component["type"].as_str().or_else(|| component["category"].as_str()).unwrap_or_default();
    name.chars().filter(|c| !c.is_control()).take(40).collect()
}
