//! The files of a deployment.
//!
//! - `folder` is a deployment folder, with its `node_folder`s, `statements`, `own_key` and `member_names`
//! - `new_node` creates a node's folder, and `install` makes a service of it
//! - `upgrade` converts the folders of earlier releases
//! - `report` collects what has changed

pub(crate) mod folder;
pub(crate) mod install;
pub(crate) mod member_names;
pub(crate) mod new_node;
pub(crate) mod node_folder;
pub(crate) mod own_key;
pub(crate) mod report;
pub(crate) mod request;
pub(crate) mod statements;
pub(crate) mod upgrade;
