//! Checks that the documentation names the version of the package.

#[test]
fn the_library_and_the_changelog_name_this_version() {
    let minor = concat!(env!("CARGO_PKG_VERSION_MAJOR"), ".", env!("CARGO_PKG_VERSION_MINOR"));
    assert!(include_str!("../../src/lib.rs").contains(&format!("version = \"{minor}\"")));
    let heading = concat!("\n## ", env!("CARGO_PKG_VERSION"), "\n");
    assert!(include_str!("../../CHANGELOG.md").contains(heading));
}
