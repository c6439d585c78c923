//! Manual edits of objects: valid ones are accepted, and others are refused with their line.

use boltfs::k8s::display::{Saved, save};

use super::{protobuf_objects, yaml_of};

/// A replacement in the YAML of the object at `/registry/KEY`.
struct Edit {
    key: &'static str,
    from: &'static str,
    to: &'static str,
    /// A part of the refusal or, for a valid edit, of the object's YAML afterwards.
    expected: &'static str,
}

const REFUSED: &[Edit] = &[
    Edit {
        key: "pods/default/pod-1",
        from: "cpu: 1500m",
        to: "cpu: 1.5x",
        expected: "spec.containers[0].resources.limits.cpu: expected a quantity",
    },
    Edit {
        key: "pods/default/pod-1",
        from: "containerPort: 80",
        to: "containerPort: \"80\"",
        expected: "spec.containers[0].ports[0].containerPort: expected an integer",
    },
    Edit {
        key: "pods/default/pod-1",
        from: "containerPort: 80",
        to: "containerPort: 4294967296",
        expected: "range from -2147483648 to 2147483647",
    },
    Edit {
        key: "pods/default/pod-1",
        from: "value: \"1\"",
        to: "value: 1",
        expected: "spec.containers[0].env[0].value: expected a string, but YAML reads unquoted 1",
    },
    Edit {
        key: "pods/default/pod-1",
        from: "value: \"1\"",
        to: "value: 0644",
        expected: "write \"0644\"",
    },
    Edit {
        key: "pods/default/pod-1",
        from: "value: \"1\"",
        to: "value: yes",
        expected: "write \"yes\"",
    },
    Edit {
        key: "pods/default/pod-1",
        from: "privileged: false",
        to: "privileged: \"false\"",
        expected: "expected true or false",
    },
    Edit {
        key: "pods/default/pod-1",
        from: "image: nginx:1.2",
        to: "imagee: nginx:1.2",
        expected: "spec.containers[0].imagee: there is no such field",
    },
    Edit {
        key: "pods/default/pod-1",
        from: "image: nginx:1.2",
        to: "image: a\n    image: b",
        expected: "duplicate key",
    },
    Edit {
        key: "pods/default/pod-1",
        from: "image: nginx:1.2",
        to: "image: [a]",
        expected: "expected a string, found a list",
    },
    Edit {
        key: "pods/default/pod-1",
        from: "  - example.com/stuck",
        to: "  - &a example.com/stuck",
        expected: "anchors",
    },
    Edit {
        key: "secrets/default/s1",
        from: "aHVudGVyMg==",
        to: "hunter2!",
        expected: "data.password: expected base64",
    },
    Edit {
        key: "secrets/default/s1",
        from: "creationTimestamp: \"2026-",
        to: "creationTimestamp: \"26-",
        expected: "metadata.creationTimestamp: expected a time",
    },
    Edit {
        key: "secrets/default/s1",
        from: "kind: Secret",
        to: "kind: ConfigMap",
        expected: "the object is of kind Secret of v1; this is ConfigMap of v1",
    },
    Edit {
        key: "secrets/default/s1",
        from: "kind: Secret\n",
        to: "",
        expected: "kind and apiVersion",
    },
    Edit {
        key: "secrets/default/s1",
        from: "type: Opaque",
        to: "type: Opaque\n---\na: b",
        expected: "a second document",
    },
    Edit {
        key: "secrets/default/s1",
        from: "type: Opaque",
        to: "type: {Opaque",
        expected: "this is not YAML",
    },
    Edit {
        key: "configmaps/default/cm-1",
        from: "octal: \"0123\"",
        to: "octal: 0123",
        expected: "data.octal: expected a string",
    },
    Edit {
        key: "configmaps/default/cm-1",
        from: "apiVersion: v1",
        to: "apiVersion: v1\ndata:\n  a: b",
        expected: "data: duplicate key",
    },
    Edit {
        key: "leases/kube-node-lease/node-1",
        from: "leaseDurationSeconds: 40",
        to: "leaseDurationSeconds: 1.5",
        expected: "expected an integer",
    },
    Edit {
        key: "leases/kube-node-lease/node-1",
        from: "acquireTime: \"2026-11-28T11:00:00.123456Z\"",
        to: "acquireTime: soon",
        expected: "spec.acquireTime: expected a time",
    },
];

#[test]
fn invalid_edits_are_refused_with_line_and_field() {
    let objects = protobuf_objects();
    for &Edit { key, from, to, expected } in REFUSED {
        let stored = &objects[&format!("/registry/{key}")];
        let yaml = yaml_of(stored);
        let edited = yaml.replacen(from, to, 1);
        assert!(edited != yaml, "{from}");
        let refusal = save(edited.as_bytes(), Some(stored)).expect_err(expected);
        let report = refusal.to_string();
        assert!(report.contains(expected), "{report} instead of {expected}");
        // The error is at the line of the edit, or at the second of two duplicates.
        let first = yaml[..yaml.find(from).unwrap()].lines().count();
        if refusal.line > 0 {
            let near = first..=first + 3;
            let elsewhere =
                ["duplicate", "kind", "second document"].iter().any(|word| expected.contains(word));
            assert!(near.contains(&refusal.line) || elsewhere, "line {}: {report}", refusal.line);
        }
    }
}

#[test]
fn edits_that_kubernetes_can_read_are_accepted() {
    let objects = protobuf_objects();
    let table = [
        Edit {
            key: "pods/default/pod-1",
            from: "cpu: 1500m",
            to: "cpu: 2",
            expected: "cpu: \"2\"",
        },
        Edit {
            key: "pods/default/pod-1",
            from: "defaultMode: 420",
            to: "defaultMode: 0644",
            expected: "defaultMode: 420",
        },
        Edit {
            key: "pods/default/pod-1",
            from: "privileged: false",
            to: "privileged: yes",
            expected: "privileged: true",
        },
        Edit {
            key: "pods/default/pod-1",
            from: "port: http",
            to: "port: 8080",
            expected: "port: 8080",
        },
        Edit {
            key: "deployments/default/d1",
            from: "maxSurge: 25%",
            to: "maxSurge: 3",
            expected: "maxSurge: 3",
        },
        Edit {
            key: "configmaps/default/cm-1",
            from: "octal: \"0123\"",
            to: "octal: !!str 0456",
            expected: "octal: \"0456\"",
        },
    ];
    for Edit { key, from, to, expected } in table {
        let stored = &objects[&format!("/registry/{key}")];
        let edited = yaml_of(stored).replacen(from, to, 1);
        match save(edited.as_bytes(), Some(stored)) {
            Ok(Saved::Changed(bytes)) => assert!(yaml_of(&bytes).contains(expected), "{expected}"),
            Ok(Saved::Same) => assert_eq!(to, "defaultMode: 0644", "0644 is 420"),
            other => panic!("{to}: {other:?}"),
        }
    }
}
