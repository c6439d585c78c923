//! Manual edits of objects: valid ones are accepted, and others are refused with their line.

use boltfs::k8s::display::{Saved, save};

use super::{protobuf_objects, yaml_of};

/// Invalid edits: the object, the old text, the new text, and a part of the message.
const REFUSED: &[(&str, &str, &str, &str)] = &[
    (
        "pods/default/pod-1",
        "cpu: 1500m",
        "cpu: 1.5x",
        "spec.containers[0].resources.limits.cpu: expected a quantity",
    ),
    (
        "pods/default/pod-1",
        "containerPort: 80",
        "containerPort: \"80\"",
        "spec.containers[0].ports[0].containerPort: expected an integer",
    ),
    (
        "pods/default/pod-1",
        "containerPort: 80",
        "containerPort: 4294967296",
        "range from -2147483648 to 2147483647",
    ),
    (
        "pods/default/pod-1",
        "value: \"1\"",
        "value: 1",
        "spec.containers[0].env[0].value: expected a string, but YAML reads unquoted 1",
    ),
    (
        "pods/default/pod-1",
        "value: \"1\"",
        "value: 0644",
        "write \"0644\"",
    ),
    (
        "pods/default/pod-1",
        "value: \"1\"",
        "value: yes",
        "write \"yes\"",
    ),
    (
        "pods/default/pod-1",
        "privileged: false",
        "privileged: \"false\"",
        "expected true or false",
    ),
    (
        "pods/default/pod-1",
        "image: nginx:1.2",
        "imagee: nginx:1.2",
        "spec.containers[0].imagee: there is no such field",
    ),
    (
        "pods/default/pod-1",
        "image: nginx:1.2",
        "image: a\n    image: b",
        "duplicate key",
    ),
    (
        "pods/default/pod-1",
        "image: nginx:1.2",
        "image: [a]",
        "expected a string, found a list",
    ),
    (
        "pods/default/pod-1",
        "  - example.com/stuck",
        "  - &a example.com/stuck",
        "anchors",
    ),
    (
        "secrets/default/s1",
        "aHVudGVyMg==",
        "hunter2!",
        "data.password: expected base64",
    ),
    (
        "secrets/default/s1",
        "creationTimestamp: \"2026-",
        "creationTimestamp: \"26-",
        "metadata.creationTimestamp: expected a time",
    ),
    (
        "secrets/default/s1",
        "kind: Secret",
        "kind: ConfigMap",
        "the object is of kind Secret of v1; this is ConfigMap of v1",
    ),
    (
        "secrets/default/s1",
        "kind: Secret\n",
        "",
        "kind and apiVersion",
    ),
    (
        "secrets/default/s1",
        "type: Opaque",
        "type: Opaque\n---\na: b",
        "a second document",
    ),
    (
        "secrets/default/s1",
        "type: Opaque",
        "type: {Opaque",
        "this is not YAML",
    ),
    (
        "configmaps/default/cm-1",
        "octal: \"0123\"",
        "octal: 0123",
        "data.octal: expected a string",
    ),
    (
        "configmaps/default/cm-1",
        "apiVersion: v1",
        "apiVersion: v1\ndata:\n  a: b",
        "data: duplicate key",
    ),
    (
        "leases/kube-node-lease/node-1",
        "leaseDurationSeconds: 40",
        "leaseDurationSeconds: 1.5",
        "expected an integer",
    ),
    (
        "leases/kube-node-lease/node-1",
        "acquireTime: \"2026-11-28T11:00:00.123456Z\"",
        "acquireTime: soon",
        "spec.acquireTime: expected a time",
    ),
];

#[test]
fn invalid_edits_are_refused_with_line_and_field() {
    let objects = protobuf_objects();
    for &(key, from, to, words) in REFUSED {
        let stored = &objects[&format!("/registry/{key}")];
        let yaml = yaml_of(stored);
        let edited = yaml.replacen(from, to, 1);
        assert!(edited != yaml, "{from}");
        let refusal = save(edited.as_bytes(), Some(stored)).expect_err(words);
        let report = refusal.to_string();
        assert!(report.contains(words), "{report} instead of {words}");
        // The error is at the line of the edit, or at the second of two duplicates.
        let first = yaml[..yaml.find(from).unwrap()].lines().count();
        if refusal.line > 0 {
            let near = first..=first + 3;
            let elsewhere = ["duplicate", "kind", "second document"]
                .iter()
                .any(|w| words.contains(w));
            assert!(
                near.contains(&refusal.line) || elsewhere,
                "line {}: {report}",
                refusal.line
            );
        }
    }
}

#[test]
fn edits_that_kubernetes_can_read_are_accepted() {
    let objects = protobuf_objects();
    let table = [
        ("pods/default/pod-1", "cpu: 1500m", "cpu: 2", "cpu: \"2\""),
        (
            "pods/default/pod-1",
            "defaultMode: 420",
            "defaultMode: 0644",
            "defaultMode: 420",
        ),
        (
            "pods/default/pod-1",
            "privileged: false",
            "privileged: yes",
            "privileged: true",
        ),
        (
            "pods/default/pod-1",
            "port: http",
            "port: 8080",
            "port: 8080",
        ),
        (
            "deployments/default/d1",
            "maxSurge: 25%",
            "maxSurge: 3",
            "maxSurge: 3",
        ),
        (
            "configmaps/default/cm-1",
            "octal: \"0123\"",
            "octal: !!str 0456",
            "octal: \"0456\"",
        ),
    ];
    for (key, from, to, shown) in table {
        let stored = &objects[&format!("/registry/{key}")];
        let edited = yaml_of(stored).replacen(from, to, 1);
        match save(edited.as_bytes(), Some(stored)) {
            Ok(Saved::Changed(bytes)) => assert!(yaml_of(&bytes).contains(shown), "{shown}"),
            Ok(Saved::Same) => assert_eq!(to, "defaultMode: 0644", "0644 is 420"),
            other => panic!("{to}: {other:?}"),
        }
    }
}
