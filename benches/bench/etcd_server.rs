//! A one-member etcd 3.5 on a given data directory, and a client for its JSON gateway.

use super::mount::run;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use std::fs::{self, File};
use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::path::{Path, PathBuf};
use std::process::{Child, Command};
use std::sync::LazyLock;
use std::time::Duration;

const FLAGS: &[&str] = &[
    "--quota-backend-bytes=1099511627776",
    // kubeadm's setting.
    "--snapshot-count=10000",
    // The wait for the first election is no work, and must not count towards etcd's start.
    "--heartbeat-interval=2",
    "--election-timeout=10",
];
const CONNECTIONS: usize = 32;

/// Returns the path of a program of etcd 3.5. Debian's etcd 3.4 has no etcdutl.
pub fn tool(name: &str) -> PathBuf {
    static DIRECTORY: LazyLock<PathBuf> = LazyLock::new(|| {
        let printed = run(&mut Command::new("scripts/fetch-etcd"));
        String::from_utf8_lossy(&printed).trim().into()
    });
    DIRECTORY.join("bin").join(name)
}

/// A running etcd, killed on drop.
pub struct Server {
    child: Child,
    address: String,
}

impl Server {
    /// Starts etcd, and returns when it has answered a linearizable read.
    pub fn start(directory: &Path, flags: &[&str]) -> Server {
        let listeners = [(); 2].map(|()| TcpListener::bind("127.0.0.1:0").unwrap());
        let [address, peer] = listeners.map(|free| free.local_addr().unwrap().to_string());
        let log = directory.with_extension("log");
        let child = Command::new(tool("etcd"))
            .arg("--data-dir")
            .arg(directory)
            .arg(format!("--listen-peer-urls=http://{peer}"))
            .arg(format!("--listen-client-urls=http://{address}"))
            .arg(format!("--advertise-client-urls=http://{address}"))
            .args([FLAGS, flags].concat())
            .stderr(File::create(&log).unwrap())
            .spawn();
        let child = child.expect("etcd runs");
        let mut server = Server { child, address };
        let read = |mut connection| post(&mut connection, "kv/range", r#"{"key":"AA=="}"#);
        while server.connect().and_then(read).is_err() {
            let ended = server.child.try_wait().expect("etcd is a child");
            assert!(ended.is_none(), "etcd has ended: see {}", log.display());
            std::thread::sleep(Duration::from_millis(2));
        }
        let _ = fs::remove_file(log);
        server
    }

    fn connect(&self) -> io::Result<BufReader<TcpStream>> {
        TcpStream::connect(&self.address).map(BufReader::new)
    }

    /// Puts each key and value with a request of its own.
    pub fn put_all(&self, pairs: &[(&[u8], &[u8])]) {
        std::thread::scope(|scope| {
            for part in pairs.chunks(pairs.len().div_ceil(CONNECTIONS)) {
                scope.spawn(move || {
                    let mut connection = self.connect().expect("etcd listens");
                    for (key, value) in part {
                        let [key, value] = [key, value].map(|bytes| STANDARD.encode(bytes));
                        let body = format!(r#"{{"key":"{key}","value":"{value}"}}"#);
                        post(&mut connection, "kv/put", &body).expect("etcd takes the write");
                    }
                });
            }
        });
    }

    /// Shuts etcd down gracefully.
    pub fn stop(mut self) {
        run(Command::new("kill").arg(self.child.id().to_string()));
        self.child.wait().expect("etcd is a child");
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// Sends one request, and reads the response. Fails unless the status is 200.
fn post(connection: &mut BufReader<TcpStream>, path: &str, body: &str) -> io::Result<()> {
    let len = body.len();
    let request =
        format!("POST /v3/{path} HTTP/1.1\r\nHost: etcd\r\nContent-Length: {len}\r\n\r\n{body}");
    connection.get_mut().write_all(request.as_bytes())?;
    let mut head = String::new();
    while connection.read_line(&mut head)? > "\r\n".len() {}
    let len = head.lines().find_map(|line| line.strip_prefix("Content-Length: ")?.parse().ok());
    match len.filter(|_| head.starts_with("HTTP/1.1 200")) {
        Some(len) => connection.read_exact(&mut vec![0; len]),
        None => Err(io::Error::other(head)),
    }
}
