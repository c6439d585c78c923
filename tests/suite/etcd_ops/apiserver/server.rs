//! A real kube-apiserver on a real etcd, and kubectl as its client.

use std::ffi::OsStr;
use std::fs::{self, File};
use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::{Child, Stdio};
use std::time::Duration;

use serde_json::Value;

use crate::common::environment::new_command;
use crate::common::process::{Output, WAIT_LIMIT, free_port, run, run_with_input, wait_until};
use crate::common::{Etcd, TempDir};
use crate::etcd::support::keys::start_restored;

const TOKEN: &str = "a-token-for-tests";

/// A running kube-apiserver; killed on drop.
pub struct ApiServer {
    child: Child,
    /// The minor version: 34 for Kubernetes 1.34.
    pub minor: u32,
    pub etcd: Etcd,
    port: u16,
    directory: PathBuf,
}

impl ApiServer {
    /// Starts a server on `etcd`, with its files in `directory`, and waits until it is ready. It
    /// serves every version of every kind, including alpha features.
    #[track_caller]
    pub fn start(etcd: Etcd, directory: &Path) -> ApiServer {
        let program = std::env::var_os("KUBE_APISERVER")
            .expect("KUBE_APISERVER names the program: run scripts/test-kubernetes");
        let minor = minor_version(&program);
        fs::create_dir_all(directory).unwrap();
        run(new_command("openssl").args(["genrsa", "-out"]).arg(directory.join("key")).arg("2048"))
            .expect_success();
        let tokens = format!("{TOKEN},admin,1,system:masters\n");
        fs::write(directory.join("tokens"), tokens).unwrap();
        // The server exits if another process has taken its port, or if its startup times out on a
        // busy machine.
        for _ in 0..3 {
            let port = free_port();
            let child = launch(&program, minor, port, &etcd, directory);
            if let Some(child) = wait_until_ready(child, port, directory) {
                return ApiServer { child, minor, etcd, port, directory: directory.to_owned() };
            }
        }
        let log = fs::read_to_string(directory.join("log")).unwrap_or_default();
        let end: Vec<&str> = log.lines().rev().take(10).collect();
        panic!("kube-apiserver exited. The last lines first: {end:#?}");
    }

    /// Runs kubectl.
    #[track_caller]
    pub fn kubectl(&self, arguments: &[&str]) -> Output {
        run(new_command("kubectl")
            .env("HOME", &self.directory)
            .env("KUBECONFIG", self.directory.join("config"))
            .arg("--request-timeout=120s")
            .args(arguments))
    }

    /// Runs a line of bash in `cwd`, with boltfs in the path, and with kubectl and etcdctl set up
    /// for this cluster.
    #[track_caller]
    pub fn bash(&self, cwd: &Path, line: &str) -> Output {
        run(new_command("bash")
            .args(["-c", line])
            .current_dir(cwd)
            .env("HOME", &self.directory)
            .env("KUBECONFIG", self.directory.join("config"))
            .env("ETCDCTL_ENDPOINTS", self.etcd.client()))
    }

    /// Runs kubectl, which must succeed.
    #[track_caller]
    pub fn ask(&self, arguments: &[&str]) -> String {
        self.kubectl(arguments).expect_success().text()
    }

    /// Runs kubectl on a stream of objects.
    #[track_caller]
    pub fn kubectl_with_manifests(&self, arguments: &[&str], stream: &str) -> Output {
        let path = self.directory.join("stream.yaml");
        let mut file = File::create(&path).unwrap();
        file.write_all(stream.as_bytes()).unwrap();
        let file = path.to_str().expect("a UTF-8 path");
        self.kubectl(&[arguments, &["-f", file]].concat())
    }

    /// Returns the object at an API path.
    #[track_caller]
    pub fn object(&self, path: &str) -> Value {
        let text = self.ask(&["get", "--raw", path]);
        serde_json::from_str(&text).expect("valid JSON")
    }

    /// Requests each API path, and returns the HTTP status codes.
    #[track_caller]
    pub fn statuses(&self, paths: &[String]) -> Vec<u16> {
        let request =
            |path| format!("url = https://127.0.0.1:{}{path}\noutput = /dev/null\n", self.port);
        let requests: String = paths.iter().map(request).collect();
        let mut curl = new_command("curl");
        curl.args(["--silent", "--insecure", "--oauth2-bearer", TOKEN, "--config", "-"]);
        curl.args(["--write-out", "%{http_code}\n"]);
        let codes = run_with_input(&mut curl, requests.as_bytes()).expect_success().text();
        let codes: Vec<u16> = codes.lines().map(|code| code.parse().unwrap()).collect();
        assert_eq!(codes.len(), paths.len());
        codes
    }

    /// Saves a snapshot of etcd, and stops both servers.
    #[track_caller]
    pub fn save_and_stop(self, file: &Path) {
        let file = file.to_str().expect("a UTF-8 path");
        self.etcd.ask(&["snapshot", "save", file]);
    }
}

/// Starts the server on `port`, and writes its kubeconfig.
fn launch(program: &OsStr, minor: u32, port: u16, etcd: &Etcd, directory: &Path) -> Child {
    let config = format!(
        r"apiVersion: v1
kind: Config
current-context: it
clusters:
- {{name: it, cluster: {{server: 'https://127.0.0.1:{port}', insecure-skip-tls-verify: true}}}}
users: [{{name: it, user: {{token: {TOKEN}}}}}]
contexts: [{{name: it, context: {{cluster: it, user: it}}}}]
"
    );
    fs::write(directory.join("config"), config).unwrap();
    let file = |name: &str| directory.join(name).into_os_string().into_string().unwrap();
    let log = File::create(file("log")).unwrap();
    let options = [
        ("etcd-servers", etcd.client().to_owned()),
        ("bind-address", "127.0.0.1".to_owned()),
        ("secure-port", port.to_string()),
        ("runtime-config", "api/all=true".to_owned()),
        ("cert-dir", file("certificates")),
        ("token-auth-file", file("tokens")),
        ("authorization-mode", "RBAC".to_owned()),
        ("service-cluster-ip-range", "10.0.0.0/24".to_owned()),
        ("service-account-issuer", "https://kubernetes.default.svc".to_owned()),
        ("service-account-key-file", file("key")),
        ("service-account-signing-key-file", file("key")),
        ("endpoint-reconciler-type", "none".to_owned()),
        // This plugin waits for service accounts, and no controller runs that creates them.
        ("disable-admission-plugins", "ServiceAccount".to_owned()),
    ];
    let version_flags = match minor {
        // Later releases have no insecure port.
        ..20 => vec!["--insecure-port=0"],
        20..32 => vec!["--feature-gates=AllAlpha=true"],
        // Custom resources are stored as CBOR, and not as JSON.
        _ => vec!["--feature-gates=AllAlpha=true,AllBeta=true"],
    };
    new_command(program)
        .args(options.map(|(name, value)| format!("--{name}={value}")))
        .args(version_flags)
        .stdin(Stdio::null())
        .stderr(log.try_clone().unwrap())
        .stdout(log)
        .spawn()
        .expect("kube-apiserver can be run")
}

/// Waits until the server is ready. Returns `None` if it exits first.
#[track_caller]
fn wait_until_ready(mut child: Child, port: u16, directory: &Path) -> Option<Child> {
    let mut is_ready = false;
    let mut has_ended = false;
    let log = directory.join("log");
    let what = format!("kube-apiserver is ready; its log is {}", log.display());
    let mut probe = new_command("curl");
    probe.args(["--fail", "--insecure", "--max-time", "120", "--oauth2-bearer", TOKEN]);
    probe.arg(format!("https://127.0.0.1:{port}/readyz"));
    wait_until(&what, WAIT_LIMIT, || {
        // Each probe takes CPU time from the server, and kubectl would take five times as much.
        std::thread::sleep(Duration::from_millis(300));
        is_ready = run(&mut probe).is_success();
        has_ended = child.try_wait().expect("a child").is_some();
        is_ready || has_ended
    });
    (!has_ended).then_some(child)
}

/// Returns the minor version from `--version`.
fn minor_version(program: &OsStr) -> u32 {
    let output = run(new_command(program).arg("--version")).expect_success();
    let output = output.text();
    output
        .split('.')
        .nth(1)
        .and_then(|minor| minor.parse().ok())
        .unwrap_or_else(|| panic!("Kubernetes v1.N.N, not {output}"))
}

impl Drop for ApiServer {
    fn drop(&mut self) {
        if std::thread::panicking() {
            eprintln!("kube-apiserver's log: {}", self.directory.join("log").display());
        }
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// Starts a kube-apiserver on the snapshot `file`, and waits for its custom resources.
#[track_caller]
pub fn start_from_snapshot(dir: &TempDir, file: &Path) -> ApiServer {
    let server = ApiServer::start(start_restored(dir, "restored", file), &dir.join("after"));
    await_widgets(&server);
    server
}

/// Waits until the server has established the CRD of widgets.
#[track_caller]
pub fn await_widgets(server: &ApiServer) {
    wait_until("the server has widgets", WAIT_LIMIT, || {
        server.kubectl(&["get", "-A", "widgets"]).is_success()
    });
}

/// Starts a new etcd and a kube-apiserver.
#[track_caller]
pub fn start_new(dir: &TempDir, name: &str) -> ApiServer {
    let etcd = Etcd::start_new(&dir.join(&format!("{name}-etcd")), "one");
    ApiServer::start(etcd, &dir.join(name))
}
