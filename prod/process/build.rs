//! Records the commit for `build-info`.

fn main() {
    zipnet_build::emit_commit();
}
