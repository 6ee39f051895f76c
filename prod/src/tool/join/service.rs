//! Installs `zipnet join` as a systemd user service.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use tokio::process::Command;
use zipnet::PeerId;

use crate::error::{CliError, Context as _, bail};
use crate::files;

/// Writes, enables and starts a unit that runs this program with these arguments. Returns the unit's name.
pub(super) async fn install(
    member: PeerId,
    arguments: &[PathBuf],
    environment: &BTreeMap<String, String>,
) -> Result<String, CliError> {
    let set = |name: &str| environment.get(name).filter(|value| !value.is_empty()).map(PathBuf::from);
    let base = set("XDG_CONFIG_HOME").or_else(|| Some(set("HOME")?.join(".config")));
    let folder = base.ok_or("failed to install the service: HOME is not set")?.join("systemd/user");
    let name = format!("zipnet-join-{}", member.short());
    let path = folder.join(format!("{name}.service"));
    let text = unit(&std::env::current_exe().context("failed to find this command")?, arguments)?;
    std::fs::create_dir_all(&folder)
        .and_then(|()| files::replace(&path, text.as_bytes()))
        .path_context("failed to write", &path)?;
    if let Err(error) = systemctl(&["daemon-reload"]).await {
        // The first error is the one to report.
        drop(std::fs::remove_file(&path));
        let advice =
            "without a systemd user session, leave out --install-service and keep the command running";
        return Err(error.context("failed to install the service").advice(advice));
    }
    systemctl(&["enable", "--now", &name]).await.path_context("failed to start", &path)?;
    Ok(name)
}

fn unit(program: &Path, arguments: &[PathBuf]) -> Result<String, CliError> {
    let words = [program].into_iter().chain(arguments.iter().map(PathBuf::as_path)).map(quoted);
    let command = words.collect::<Result<Vec<_>, _>>()?.join(" ");
    Ok(format!(
        "# Written by `zipnet join --install-service`.\n\
         [Unit]\n\
         Description=zipnet member\n\
         \n\
         [Service]\n\
         # The colon turns off the expansion of variables.\n\
         ExecStart=:{command}\n\
         # The output has the page's token, and other users may be able to read the journal.\n\
         StandardOutput=null\n\
         StandardError=journal\n\
         # The command also exits with 0 while another one holds the folder.\n\
         Restart=always\n\
         RestartSec=5s\n\
         RestartPreventExitStatus=2 78\n\
         # The memory holds round keys and this member's messages.\n\
         MemorySwapMax=0\n\
         LimitCORE=0\n\
         NoNewPrivileges=yes\n\
         \n\
         [Install]\n\
         WantedBy=default.target\n"
    ))
}

/// One word of a unit's command line.
fn quoted(word: &Path) -> Result<String, CliError> {
    let Some(text) = word.to_str().filter(|text| !text.contains(char::is_control)) else {
        bail!("a service cannot have the argument {word:?}, which is not plain text");
    };
    Ok(format!("\"{}\"", text.replace('\\', "\\\\").replace('"', "\\\"").replace('%', "%%")))
}

async fn systemctl(order: &[&str]) -> Result<(), CliError> {
    let done = Command::new("systemctl").arg("--user").args(order).output().await.context("systemctl")?;
    if !done.status.success() {
        bail!("systemctl {}: {}", order.join(" "), String::from_utf8_lossy(&done.stderr).trim());
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_path_stays_one_literal_argument() {
        assert_eq!(quoted(Path::new(r#"/a b/100%/"\$x"#)).unwrap(), r#""/a b/100%%/\"\\$x""#);
        assert!(quoted(Path::new("a\nExecStartPre=b")).is_err());
    }
}
