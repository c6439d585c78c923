//! Kubernetes' formats: one object in its storage encodings, and as YAML. The object model is
//! [`crate::value::object`].
//!
//! | module | contents |
//! | --- | --- |
//! | [`mod@format`] | protobuf, CBOR and YAML |
//! | [`schema`] | the protobuf schema of the Kubernetes API types |
//! | [`well_known_types`], [`scalar`] | times, durations and quantities; typed scalars |
//! | [`object`] | the `runtime.Unknown` envelope; an object in any storage encoding |
//! | [`custom_resources`] | objects that are stored as JSON or CBOR |
//! | [`encryption`] | encryption at rest |
//! | [`resources`], [`object_key`] | the built-in resources; the etcd key of an object |
//! | [`placement`] | checks that an object is at the key where kube-apiserver looks for it |
//! | [`requirements`] | the conditions that an object must meet to be stored without a server |
//! | [`service`], [`job`] | the addresses of a Service; the generated selector of a Job |
//! | [`daemon_set`] | the template generation of a DaemonSet |
//! | [`documents`] | the objects of a manifest file |
//! | [`verify`] | checks that kube-apiserver can decode a stored value |
//! | [`field_types`] | finds the field that keeps kube-apiserver from decoding an object |
//! | [`convert`] | conversion between API versions |
//! | [`server_defaults`], [`apply_form`] | add and remove the fields that kube-apiserver sets |
//! | [`field_managers`] | the clients that have set the fields of an object |
//! | [`deletion_mark`] | recognizes and removes the mark of an object that is being deleted |
//! | [`display`], [`columns`] | a stored value as editable text, and back; `kubectl get` tables |
//! | [`api`] | selectors and tables of the Kubernetes API |
//!
//! Invariant: decode(encode(decode(x))) = decode(x). An object that was not edited is never
//! re-encoded.

pub mod api;
pub mod apply_form;
pub mod columns;
pub mod convert;
pub(crate) mod creation_time;
pub mod custom_resources;
pub mod daemon_set;
pub mod deletion_mark;
pub mod display;
pub mod documents;
pub mod encryption;
pub mod field_managers;
pub mod field_types;
pub mod format;
pub mod job;
pub mod object;
pub mod object_key;
pub mod placement;
pub mod requirements;
pub mod resources;
pub mod scalar;
pub mod schema;
pub mod search;
pub mod server_defaults;
pub mod service;
pub mod verify;
pub mod well_known_types;
