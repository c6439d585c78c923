//! Fields that kube-apiserver cannot decode: every command refuses them, and `check` reports them.
//! `apiserver/field_types.rs` lets a real server judge each field.

use std::fs;

use boltfs::k8s::display::{Saved, save};

use super::manifests::{WRITE_COMMANDS, assert_refused, put_manifest};
use crate::common::case::Case;
use crate::etcd::support::keys::live_values;

const DEFINITION_KEY: &str =
    "/registry/apiextensions.k8s.io/customresourcedefinitions/apps.example.org";
const DEFINITION: &str = r#"{"apiVersion": "apiextensions.k8s.io/v1",
    "kind": "CustomResourceDefinition", "metadata": {"name": "apps.example.org"},
    "spec": {"group": "example.org", "scope": "Cluster", "names": {"plural": "apps", "kind": "App"},
        "versions": [{"name": "v1", "served": true, "storage": true,
            "schema": {"openAPIV3Schema": {"type": "object", "maxProperties": 9}}}]}}"#;

const APP_KEY: &str = "/registry/example.org/apps/one";
const APP: &str = r#"{"apiVersion": "example.org/v1", "kind": "App",
    "metadata": {"name": "one", "labels": {"a": "b"}}, "spec": {"revision": "8e54000"}}"#;

/// Returns a cluster with [`DEFINITION`] and [`APP`].
fn cluster() -> Case {
    let case = Case::cluster();
    put_manifest(&case, DEFINITION);
    put_manifest(&case, APP);
    case
}

/// Replaces `from` with `to` in the stored bytes of `key`.
fn force_edit(case: &Case, key: &str, from: &str, to: &str) {
    let stored = String::from_utf8(live_values(&case.db())[key].clone()).unwrap();
    assert!(stored.contains(from), "{stored}");
    fs::write(case.join("stored"), stored.replace(from, to)).unwrap();
    case.sh_ok(&format!("boltfs put db --raw --force {key} stored"));
}

// Proves K1650.
#[test]
#[ignore = "slow: scripts/test --all"]
fn every_command_refuses_a_mistyped_field_in_json_and_yaml() {
    let case = cluster();
    for (key, text, field) in [
        (DEFINITION_KEY, DEFINITION.replace(r#"ved": true"#, r#"ved": "false""#), "served"),
        (DEFINITION_KEY, DEFINITION.replace(": 9", ": 9.5"), "maxProperties"),
        (APP_KEY, APP.replace(r#""8e54000""#, "8e54000"), "spec.revision"),
        (APP_KEY, APP.replace(r#""b""#, "5"), "metadata.labels.a"),
    ] {
        // With a comment before it, the text is YAML.
        for text in [format!("# YAML\n{text}"), text] {
            fs::write(case.join("f"), text).unwrap();
            for command in WRITE_COMMANDS.into_iter().chain(["boltfs etcd put db f"]) {
                assert_refused(&case, &format!("key={key}; force=; {command}"), field);
            }
        }
    }
}

#[test]
fn both_versions_of_definitions_and_api_services_are_checked_and_stay_json() {
    for (group, kind, valid, invalid) in [
        ("apiextensions", "CustomResourceDefinition", "scope: Cluster", "scope: [Cluster]"),
        ("apiregistration", "APIService", "caBundle: Y2E=", "caBundle: ca.crt"),
        // Unquoted, this base64 is stored as a number.
        ("apiregistration", "APIService", "caBundle: '1234'", "caBundle: 1234"),
        ("apiregistration", "APIService", "service: {port: 1}", "service: {port: https}"),
        ("apiregistration", "APIService", "versionPriority: 1", "versionpriority: 1"),
    ] {
        for version in ["v1", "v1beta1"] {
            let head = format!("apiVersion: {group}.k8s.io/{version}\nkind: {kind}\nspec:\n  ");
            let Ok(Saved::Changed(stored)) = save(format!("{head}{valid}").as_bytes(), None) else {
                panic!("{valid} is refused");
            };
            assert!(stored.starts_with(b"{"), "{kind} is not stored as JSON");
            for before in [None, Some(&stored[..])] {
                let refusal = save(format!("{head}{invalid}").as_bytes(), before).unwrap_err();
                assert_eq!(refusal.line, 4, "{refusal}");
            }
        }
    }
}

// Proves K1651.
#[test]
#[ignore = "slow: scripts/test --all"]
fn check_reports_a_stored_field_and_an_edit_corrects_it() {
    for (key, valid, invalid, field, correction) in [
        (DEFINITION_KEY, r#""served":true"#, r#""served":"on""#, "served", r#"s/"on"/true/"#),
        (APP_KEY, r#""8e54000""#, "8e54000", "spec.revision", r#"s/8e54000/"&"/"#),
    ] {
        let case = cluster();
        let before = live_values(&case.db());
        force_edit(&case, key, valid, invalid);
        let report = case.sh_ok("not boltfs check db").to_string();
        assert!(report.contains(key) && report.contains(field), "{report}");

        // Through etcdctl, as with a running etcd.
        case.sh_ok(&format!(
            "boltfs etcd decode <stored | sed '{correction}' >f; boltfs etcd encode f >encoded"
        ));
        case.sh_ok(&format!(
            "boltfs cat db .etcd{key} | sed '{correction}' >f
             boltfs put db .etcd{key} f
             boltfs check db"
        ));
        assert_eq!(live_values(&case.db())[key], before[key]);
    }
}

#[test]
fn an_old_mistyped_field_is_kept_but_does_not_excuse_another() {
    let stored = DEFINITION.replace(": 9", r#": "9""#);
    let edit = |text: String| save(text.as_bytes(), Some(stored.as_bytes()));
    assert!(matches!(edit(stored.replace("Cluster", "Namespaced")), Ok(Saved::Changed(_))));
    let refusal = edit(DEFINITION.replace(r#""Cluster""#, "5")).unwrap_err();
    assert_eq!(refusal.path, "spec.scope");
}

// Proves K1650.
#[test]
fn the_schemas_of_list_items_and_map_values_are_checked() {
    let save_with =
        |members: &str| save(DEFINITION.replace(r#""maxProperties": 9"#, members).as_bytes(), None);
    for nesting in [
        r#""items": SCHEMA"#,
        r#""items": [{}, SCHEMA]"#,
        r#""additionalProperties": {"additionalItems": SCHEMA}"#,
        r#""additionalProperties": false, "dependencies": {"a": ["b"], "c": SCHEMA}"#,
    ] {
        let with = |schema| save_with(&nesting.replace("SCHEMA", schema));
        assert!(matches!(with(r#"{"maxLength": 30}"#), Ok(Saved::Changed(_))), "{nesting}");
        assert!(with(r#"{"maxLength": "30"}"#).unwrap_err().path.ends_with("maxLength"));
        assert!(with(r#"{"maxlength": 30}"#).unwrap_err().path.ends_with("maxlength"));
    }
    assert!(save_with(r#""additionalProperties": "false""#).is_err());
}

#[test]
fn a_field_of_a_newer_server_is_kept() {
    let stored = DEFINITION.replace(r#""scope""#, r#""newField": 1, "scope""#);
    let edited = stored.replace("Cluster", "Namespaced");
    let Ok(Saved::Changed(saved)) = save(edited.as_bytes(), Some(stored.as_bytes())) else {
        panic!("the edit is refused");
    };
    assert!(String::from_utf8(saved).unwrap().contains("newField"));
}
