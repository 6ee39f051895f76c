"""Members on real network paths. `.ci/networks` runs this in namespaces of its own."""
