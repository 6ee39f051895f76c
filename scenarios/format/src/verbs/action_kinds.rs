//! Which actions change a deployment, and which of those no operator does.

use super::Do;

impl Do {
    /// Whether it changes the deployment.
    #[must_use]
    pub fn is_change(&self) -> bool {
        match self {
            Self::Run { commands, .. } => commands.is_change(),
            _ => !matches!(self, Self::Wait { .. } | Self::Publish { .. }),
        }
    }

    /// Whether it only lets time pass, or asks a node.
    #[must_use]
    pub fn is_wait(&self) -> bool {
        !self.is_change() && !matches!(self, Self::Publish { .. })
    }

    /// Whether it is something that happens to an operator, such as a crash.
    #[must_use]
    pub const fn is_incident(&self) -> bool {
        match self {
            Self::Crash { .. }
            | Self::Pause { .. }
            | Self::Suspend { .. }
            | Self::Partition { .. }
            | Self::Serve { .. }
            | Self::Corrupt { .. }
            | Self::DelaySignatures { .. }
            | Self::Disk { .. }
            | Self::Damage { .. }
            | Self::Platform { .. }
            | Self::RaiseBar { .. }
            | Self::Revoke { .. }
            | Self::SkipDays { .. }
            | Self::Lie { .. } => true,
            Self::Run { .. }
            | Self::Start { .. }
            | Self::Stop { .. }
            | Self::Restart { .. }
            | Self::TryStart { .. }
            | Self::Wait { .. }
            | Self::SetEnv { .. }
            | Self::Wipe { .. }
            | Self::ChangeAddress { .. }
            | Self::Retire { .. }
            | Self::Suspect { .. }
            | Self::Approve { .. }
            | Self::Refuse { .. }
            | Self::PublishStatement { .. }
            | Self::SetDescriptor { .. }
            | Self::EndLogs { .. }
            | Self::AllowClients { .. }
            | Self::AllowServers { .. }
            | Self::Publish { .. }
            | Self::TransferLeadership { .. }
            | Self::Heal { .. }
            | Self::Upgrade { .. }
            | Self::Admit { .. }
            | Self::FetchCollateral { .. } => false,
        }
    }
}
