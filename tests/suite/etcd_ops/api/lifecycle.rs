//! The secret, the limits, the kubeconfig, and the command.

use std::fs;
use std::net::TcpStream;
use std::os::unix::fs::PermissionsExt;

use super::client::{Shell, basic_authorization};
use super::{config_map, copy_sample, encode_object, put};
use crate::common::case::{Case, assert_failed, signal};
use crate::common::{Etcd, TempDir};

const REVIEW: &str = "POST /apis/authorization.k8s.io/v1/selfsubjectaccessreviews";

// Proves K47.
#[test]
fn a_request_without_the_secret_of_this_run_is_unauthorized() {
    let dir = TempDir::new("shell-secret");
    let file = copy_sample(&dir);
    let shell = Shell::start(&file, &[]);
    let other = Shell::start(&file, &[]);
    assert!(shell.address.starts_with("127.0.0.1:"), "{}", shell.address);
    let (user, secret) = shell.credentials.split_once(':').unwrap();
    assert_eq!(secret.len(), 64);
    let wrong = [
        "Accept: */*".to_owned(),
        other.authorization(),
        basic_authorization(&format!("{user}:")),
        basic_authorization(&format!("{user}:{}", &secret[..63])),
        basic_authorization(&format!("{user}:{secret}0")),
        "Authorization: ".to_owned(),
        "Authorization: Bearer ".to_owned(),
        format!("Authorization: Bearer {}", &secret[..63]),
        format!("Authorization: Basic {secret}"),
    ];
    let requests = ["GET /version", "GET /healthz", "GET /api/v1/configmaps", "GET /none", REVIEW];
    for header in &wrong {
        for request in requests {
            let mut response = shell.send(request, &[header], b"");
            assert_eq!((response.code, response.read_body()), (401, Some(Vec::new())), "{header}");
            assert!(response.is_closed());
        }
    }
    assert_eq!(shell.names("/api/v1/namespaces/shop/configmaps"), ["app"]);
    // The Python client sends the token of the kubeconfig, and ignores the password in the URL.
    let kubeconfig = fs::read_to_string(&shell.kubeconfig).unwrap();
    assert!(kubeconfig.contains(&format!("token: '{secret}'")));
    let bearer = format!("Authorization: Bearer {secret}");
    assert_eq!(shell.send("GET /version", &[&bearer], b"").code, 200);

    // The kernel's table of sockets has the listener on 127.0.0.1, not on all interfaces.
    let port: u16 = shell.address.rsplit(':').next().unwrap().parse().unwrap();
    let host = u32::from_ne_bytes([127, 0, 0, 1]);
    // The columns are the local address, the remote address, and the state, where 0A is LISTEN.
    let listener = format!("{host:08X}:{port:04X} 00000000:0000 0A");
    assert!(fs::read_to_string("/proc/net/tcp").unwrap().contains(&listener));
    let secret = secret.to_owned();
    let exit = shell.end();
    assert_eq!(exit.code, Some(0));
    assert!(!exit.stderr.contains(&secret));
}

// Proves K47.
#[test]
fn requests_are_limited_in_size_and_a_stalled_client_blocks_no_other() {
    let dir = TempDir::new("shell-limits");
    let shell = Shell::start(&copy_sample(&dir), &[]);
    let _stalled = TcpStream::connect(&shell.address).unwrap();
    let authorization = shell.authorization();
    // hyper checks the limit between reads, and one read can fill a buffer of four times that size.
    let long = format!("Long: {}", "a".repeat(1 << 20));
    assert_eq!(shell.send("GET /version", &[&long], b"").code, 431);
    for request in [REVIEW, "PUT /api/v1/namespaces/shop/configmaps/app"] {
        let headers = [&*authorization, "Content-Length: 1000000000000"];
        assert!(shell.send(request, &headers, b"").message(413).contains("larger than"));
    }
    let chunked = [&*authorization, "Transfer-Encoding: chunked"];
    let chunk_len = 64 * 1024 + 1;
    let body = format!("{chunk_len:x}\r\n{}", "a".repeat(chunk_len));
    shell.send(REVIEW, &chunked, body.as_bytes()).message(413);
    assert_eq!(shell.send("GET /a b c", &[&authorization], b"").code, 400);
    shell.write(REVIEW, b"{").message(400);
    shell.get("/version");
}

// Proves K46.
#[test]
fn every_write_is_refused_and_the_database_stays_as_it_was() {
    let dir = TempDir::new("shell-writes");
    let file = copy_sample(&dir);
    let before = fs::read(&file).unwrap();
    let shell = Shell::start(&file, &[]);
    let maps = "/api/v1/namespaces/shop/configmaps";
    for method in ["POST", "PUT", "PATCH", "DELETE"] {
        for path in [maps, &format!("{maps}/app"), "/apis/new.example/v1/things", "/"] {
            let response = shell.write(&format!("{method} {path}"), &[b' '; 200_000]);
            assert!(response.message(405).contains("is read-only"));
        }
    }
    for request in ["GET /api/v1/namespaces/a/pods/b/log", "POST /api/v1/namespaces/a/pods/b/exec"]
    {
        assert!(shell.write(request, b"").message(405).contains("needs a running cluster"));
    }
    for (verb, is_allowed) in [("list", true), ("watch", true), ("delete", false), ("*", false)] {
        let review = format!(
            r#"{{"apiVersion": "authorization.k8s.io/v1", "kind": "SelfSubjectAccessReview",
                "spec": {{"resourceAttributes": {{"verb": "{verb}", "resource": "pods"}}}}}}"#
        );
        // client-go sends protobuf since 1.32.
        for body in [encode_object(&review), review.into_bytes()] {
            assert_eq!(shell.write(REVIEW, &body).expect(201)["status"]["allowed"], is_allowed);
        }
    }
    shell.end();
    assert!(fs::read(&file).unwrap() == before);
}

// Proves K47.
#[test]
fn the_private_kubeconfig_and_open_watches_end_with_the_command() {
    let dir = TempDir::new("shell-end");
    let file = copy_sample(&dir);
    for (name, expected) in [(None, 0), (Some("TERM"), 128 + 15), (Some("HUP"), 128 + 1)] {
        let mut shell = Shell::start(&file, &[]);
        let directory = shell.kubeconfig.parent().unwrap().to_owned();
        let mode = |path| fs::metadata(path).unwrap().permissions().mode() & 0o777;
        assert_eq!((mode(&shell.kubeconfig), mode(&directory)), (0o600, 0o700));
        let mut watch = shell.request("/api/v1/pods?watch=true&resourceVersion=5", &[]);
        assert_eq!(watch.code, 200);
        if let Some(name) = name {
            let stdin = shell.child.stdin.take();
            signal(name, &shell.child.id().to_string());
            shell.wait_for_exit();
            drop(stdin);
        }
        let exit = shell.end();
        assert_eq!(exit.code, Some(expected));
        assert_eq!(exit.stderr, "");
        assert!(!directory.exists());
        assert!(watch.is_closed());
    }
}

#[test]
fn the_exit_status_is_that_of_the_command_or_125() {
    let case = Case::cluster();
    let shell = |rest: &str| case.sh(&format!("mkdir -p tmp; TMPDIR=tmp boltfs etcd shell {rest}"));
    assert_eq!(shell("db -- sh -c 'cd /; test -f $KUBECONFIG && exit 7'").code(), Some(7));
    assert_failed(&shell("db -- no-such-program"), 127, "cannot run no-such-program");
    assert_failed(&shell("db -- ./db"), 126, "cannot run ./db");
    assert_failed(&shell("none -- touch ran"), 125, "none");
    assert_failed(&shell("db --revision 99999 -- touch ran"), 125, "there is no revision");
    assert_failed(
        &shell("db --etcd-prefix /x -- touch ran"),
        125,
        "no Kubernetes objects below /x",
    );
    assert_failed(&case.sh("TMPDIR=none boltfs etcd shell db -- touch ran"), 125, "set TMPDIR");
    case.sh_ok("test ! -e ran; rmdir tmp");
    // etcd waits for this lock.
    assert_eq!(shell("db -- flock --nonblock -E 9 db true").code(), Some(9));
}

// Proves K73.
#[test]
fn neither_bashrc_nor_helms_variables_lead_to_the_real_cluster() {
    let case = Case::cluster();
    let output = case.sh(r#"echo 'export KUBECONFIG=$HOME/admin.conf; was_read=yes' >.bashrc
        export HOME=$PWD HELM_KUBECONTEXT=production
        echo 'grep current-context $KUBECONFIG; echo ${HELM_KUBECONTEXT-unset}' >lines
        SHELL=/bin/sh boltfs etcd shell db <lines

        # This bash is interactive without a terminal, so it reads .bashrc.
        mkdir bin
        printf '#!/bin/sh\nexec /bin/bash "$@" -i' >bin/bash
        chmod +x bin/bash
        echo 'echo $was_read' | cat lines - | SHELL=bin/bash setsid -w boltfs etcd shell db"#);
    let output = output.expect_success();
    assert_eq!(output.text(), "current-context: boltfs\nunset\n".repeat(2) + "yes\n");
    assert!(output.stderr.contains("read revision"), "{output}");
}

// Proves K46.
#[test]
fn a_cluster_is_found_under_any_prefix_and_several_need_a_choice() {
    let case = Case::with(|_| {});
    let etcd = Etcd::start_new(&case.join("data"), "one");
    let namespace =
        encode_object("{apiVersion: v1, kind: Namespace, metadata: {name: kube-system}}");
    for name in ["a", "b"] {
        put(&etcd, &format!("/tenants/{name}/namespaces/kube-system"), &namespace);
        put(&etcd, &format!("/tenants/{name}/configmaps/shop/{name}"), &config_map(name, ""));
    }
    etcd.kill();
    let both = case.sh("boltfs etcd shell data -- true");
    assert_failed(&both, 125, "several clusters: /tenants/a/, /tenants/b/");
    for (options, name) in [(["--revision", "3"], "a"), (["--etcd-prefix", "/tenants/b"], "b")] {
        let shell = Shell::start(&case.join("data"), &options);
        assert_eq!(shell.names("/api/v1/configmaps"), [name]);
    }
}

// Proves K46.
#[test]
fn a_cluster_below_a_usual_prefix_is_not_served_as_an_empty_one() {
    let case = Case::cluster();
    case.sh_ok("boltfs rm -r db /registry/secrets; boltfs mv db /registry .etcd/kubernetes.io/one");
    let shell = Shell::start(&case.db(), &[]);
    assert_eq!(shell.names("/api/v1/namespaces/shop/configmaps"), ["app"]);
    let above = case.sh("boltfs etcd shell db --etcd-prefix /kubernetes.io -- true");
    assert_failed(&above, 125, "/kubernetes.io/one/");
}

// Proves K46.
#[test]
fn impersonation_is_refused() {
    let dir = TempDir::new("shell-impersonation");
    let shell = Shell::start(&copy_sample(&dir), &[]);
    for header in ["Impersonate-User: a", "impersonate-group: b"] {
        for request in [REVIEW, "GET /api/v1/configmaps"] {
            let response = shell.send(request, &[&shell.authorization(), header], b"");
            assert!(response.message(400).contains("refuses impersonation"));
        }
    }
}

#[test]
fn without_the_key_file_the_error_has_the_command_that_lists_the_names() {
    let case = Case::cluster();
    let shell = Shell::start(&case.db(), &[]);
    for path in ["/api/v1/secrets", "/api/v1/namespaces/shop/secrets"] {
        let message = shell.error(path, 500);
        let (_, command) = message.split_once("only the names: ").unwrap();
        let keys = case.sh_ok(command).text();
        assert_eq!(keys, "/registry/secrets/shop/db-password\n");
    }
}
