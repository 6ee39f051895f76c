//! Expands the variables, braces and patterns in a command's words, and maps a machine's paths and addresses to the site's.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use zipnet_core::types::id::Role;
use zipnet_facts::variable::STATE_DIR;
use zipnet_scenarios_format::command::{Call, is_name};

use crate::run::Run;
use crate::site::Site;
use crate::site::cast::{Cast, NodeId, instance_of};
use crate::site::shells::Files;

/// The home folder of a machine's operator.
pub(super) const HOME: &str = "/root";
/// The variable with the last record of the log before the current one.
pub(super) const POSITION: &str = "position";

/// What a shell on one machine knows.
pub(super) struct Machine {
    pub(super) root: PathBuf,
    /// The current folder.
    pub(super) shared: PathBuf,
    pub(super) variables: BTreeMap<String, String>,
    /// By host name.
    pub(super) addresses: BTreeMap<String, String>,
}

/// The definitions that the procedures' conventions give a machine.
pub(super) fn conventions(instance: &str, node: &str, role: Role) -> BTreeMap<String, String> {
    let variables = [
        ("name", instance.to_owned()),
        ("role", role.to_string()),
        ("node", node.to_owned()),
        ("dir", format!("{HOME}/{instance}")),
        ("unit", format!("zipnet-{role}@{instance}")),
        ("conf", format!("/etc/zipnet/{instance}")),
        ("USER", node.replace("client-", "user")),
        ("HOME", HOME.to_owned()),
        ("HOSTNAME", host_name(node)),
        (STATE_DIR, format!("/var/lib/zipnet/{instance}")),
    ];
    variables.into_iter().map(|(name, value)| (name.to_owned(), value)).collect()
}

/// The package's unit for a node.
pub(super) fn unit(cast: &Cast, node: NodeId) -> String {
    let program = if cast.is_archive(node) { "archive" } else { cast.get(node).role.name() };
    format!("zipnet-{program}@{}", instance_of(cast.deployment(node)))
}

fn host_name(node: &str) -> String {
    format!("{node}.example")
}

/// The name of the variable that has a node's peer id.
pub(super) fn id_variable(node: &str) -> String {
    node.replace('-', "")
}

impl Machine {
    pub(super) fn of<S: Site>(run: &Run<'_, S>, node: NodeId) -> Self {
        let site = run.cluster.site();
        let cast = site.cast();
        let mut variables =
            conventions(&instance_of(cast.deployment(node)), cast.name(node), cast.get(node).role);
        variables.insert("unit".to_owned(), unit(cast, node));
        variables.extend(cast.all().map(|(_, member)| (id_variable(&member.name), member.peer.to_string())));
        let ended = run.cluster.observed().rounds().logs().iter().nth_back(1);
        variables.extend(ended.and_then(|log| Some((POSITION.to_owned(), log.position()?))));
        variables.extend(run.shell_variables.clone());
        let addresses =
            cast.all().map(|(other, member)| (host_name(&member.name), site.public_address(other)));
        Self {
            root: site.layout().root(cast, node),
            shared: site.layout().shared(),
            variables,
            addresses: addresses.collect(),
        }
    }

    /// The variables that a program gets.
    pub(super) fn environment(&self) -> BTreeMap<String, String> {
        let exported =
            self.variables.iter().filter(|(name, _)| name.starts_with("ZIPNET_") || *name == "HOME");
        let mut environment =
            BTreeMap::from_iter(exported.map(|(name, value)| (name.clone(), self.rooted(value))));
        environment.insert("DESTDIR".to_owned(), self.root.display().to_string());
        environment
    }

    /// A program's output, with the paths that it would have on a machine of its own.
    pub(super) fn as_seen_there(&self, output: &str) -> String {
        output.replace(&self.root.display().to_string(), "")
    }

    /// The words that a program gets. The error is that of a shell.
    pub(super) fn expand(&self, files: &dyn Files, call: &Call) -> Result<Vec<String>, String> {
        let words = self.expand_without_files(call)?;
        Ok(words.into_iter().flat_map(|word| self.matching_files(files, word)).collect())
    }

    pub(super) fn expand_without_files(&self, call: &Call) -> Result<Vec<String>, String> {
        let mut words = Vec::new();
        for word in &call.words {
            words.extend(alternatives(&self.substitute(word)?).iter().map(|word| self.localize(word)));
        }
        Ok(words)
    }

    pub(super) fn expand_word(&self, word: &str) -> Result<String, String> {
        Ok(self.localize(&self.substitute(word)?))
    }

    fn substitute(&self, word: &str) -> Result<String, String> {
        let mut parts = word.split('$');
        let mut expanded = parts.next().unwrap_or_default().replacen("=~/", &format!("={HOME}/"), 1);
        if let Some(rest) = expanded.strip_prefix('~') {
            expanded = format!("{HOME}{rest}");
        }
        for part in parts {
            let end =
                part.find(|letter: char| !is_name(letter.encode_utf8(&mut [0; 4]))).unwrap_or(part.len());
            let braced = part.strip_prefix('{').and_then(|inner| inner.split_once('}'));
            let (name, rest) = braced.unwrap_or_else(|| part.split_at(end));
            expanded +=
                self.variables.get(name).ok_or_else(|| format!("the variable `${name}` is not set"))?;
            expanded += rest;
        }
        Ok(expanded)
    }

    /// Replaces the machine's root folder, and each `NODE.example:PORT`.
    fn localize(&self, word: &str) -> String {
        let mut word = match word.split_once('=').filter(|(flag, _)| flag.starts_with("--")) {
            Some((flag, value)) => format!("{flag}={}", self.rooted(value)),
            None => self.rooted(word),
        };
        // The name of a node in a further instance ends with that of a node in the first one.
        let mut hosts = Vec::from_iter(&self.addresses);
        hosts.sort_by_key(|(host, _)| usize::MAX - host.len());
        for (host, address) in hosts {
            while let Some((before, after)) = word.split_once(&format!("{host}:")) {
                word = format!(
                    "{before}{address}{}",
                    after.trim_start_matches(|letter: char| letter.is_ascii_digit())
                );
            }
        }
        word
    }

    /// Where an absolute path of the machine is. Any other text stays as it is.
    pub(super) fn rooted(&self, path: &str) -> String {
        if !path.starts_with('/') {
            return path.to_owned();
        }
        // systemd links the second of these to the first.
        format!("{}{}", self.root.display(), path.replacen("/var/lib/private/zipnet", "/var/lib/zipnet", 1))
    }

    /// The names that a last component with `*` matches, or else the word itself.
    fn matching_files(&self, files: &dyn Files, word: String) -> Vec<String> {
        let (folder, pattern) = word.split_at(word.rfind('/').map_or(0, |slash| slash + 1));
        let Some((start, end)) = pattern.split_once('*') else { return vec![word] };
        let names = files.names(&self.shared.join(Path::new(folder))).unwrap_or_default();
        let matching =
            names.iter().filter(|name| name.strip_prefix(start).is_some_and(|rest| rest.ends_with(end)));
        let paths = Vec::from_iter(matching.map(|name| format!("{folder}{name}")));
        if paths.is_empty() { vec![word] } else { paths }
    }
}

/// The words that `a{b,c}` stands for.
fn alternatives(word: &str) -> Vec<String> {
    let parts = word.split_once('{').and_then(|(before, rest)| Some((before, rest.split_once('}')?)));
    let Some((before, (list, after))) = parts.filter(|(_, (list, _))| list.contains(',')) else {
        return vec![word.to_owned()];
    };
    list.split(',').flat_map(|one| alternatives(&format!("{before}{one}{after}"))).collect()
}

#[cfg(test)]
mod tests {
    use zipnet_scenarios_format::command::Script;

    use super::*;

    fn expand(line: &str) -> Result<String, String> {
        let addresses = [("server-1.example", "first:7"), ("v2-server-1.example", "second:7")];
        let machine = Machine {
            root: "/m".into(),
            shared: "/s".into(),
            variables: conventions("acme", "server-1", Role::Server),
            addresses: addresses.map(|(host, address)| (host.to_owned(), address.to_owned())).into(),
        };
        let script: Script = format!("$ {line}").parse()?;
        Ok(machine.expand_without_files(&script.0[0].calls[0])?.join(" "))
    }

    #[test]
    fn words_are_expanded_for_their_machine() {
        assert_eq!(
            expand("cp $dir/{a,b} ${node}.x ~/k .").unwrap(),
            "cp /m/root/acme/a /m/root/acme/b server-1.x /m/root/k ."
        );
        assert_eq!(
            expand("mv /var/lib/private/zipnet/$name{,.old}").unwrap(),
            "mv /m/var/lib/zipnet/acme /m/var/lib/zipnet/acme.old"
        );
        assert_eq!(expand("x --key=~/k A=$conf").unwrap(), "x --key=/m/root/k A=/etc/zipnet/acme");
        assert_eq!(expand("x a@$HOSTNAME:443,b@v2-server-1.example:1").unwrap(), "x a@first:7,b@second:7");
        assert!(expand("x $unknown").unwrap_err().contains("`$unknown`"));
    }
}
