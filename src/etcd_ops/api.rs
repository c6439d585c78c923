//! A read-only Kubernetes API over one revision of an etcd database, for `boltfs etcd shell`.
//!
//! The server limits the size of requests. Every read fails after the database file was truncated.
//!
//! | module | contents |
//! | --- | --- |
//! | [`kubeconfig`] | the secret of a run, and the private directory that hands it to clients |
//! | [`launch`] | the environment and the startup files that keep clients off the live cluster |
//! | [`http`] | the listener on loopback: authentication, limits, streamed bodies |
//! | [`handler`], `request` | the answer to one request; its URL, and errors as `Status` |
//! | `catalog`, `discovery` | the resources and their versions; the discovery documents |
//! | [`objects`] | the stored objects, decrypted and decoded |
//!
//! One thread serves all connections, and nothing changes while it runs, so there is no lock.

mod catalog;
mod discovery;
pub mod handler;
pub mod http;
pub mod kubeconfig;
pub mod launch;
pub mod objects;
mod request;
