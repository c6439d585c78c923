//! Checks that the documentation names the version of the package.

#[test]
fn the_library_and_the_changelog_name_this_version() {
    let minor = concat!(env!("CARGO_PKG_VERSION_MAJOR"), ".", env!("CARGO_PKG_VERSION_MINOR"));
    assert!(include_str!("../../src/lib.rs").contains(&format!("version = \"{minor}\"")));
    let version = env!("CARGO_PKG_VERSION");
    let released = format!("\n## {version}\n");
    let unreleased = format!("\n## Unreleased\n\nThese are the changes since {version}.");
    let changelog = include_str!("../../CHANGELOG.md");
    assert!(changelog.contains(&released) || changelog.contains(&unreleased));
}
