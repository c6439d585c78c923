//! The cluster IPs and node ports that kube-apiserver allocates to a Service.

use std::net::IpAddr;

use crate::value::object::{Node, Value};

const ADDRESS_FIELDS: [&str; 4] = ["clusterIP", "clusterIPs", "ipFamilies", "ipFamilyPolicy"];
const HEALTH_CHECK_PORT: &str = "healthCheckNodePort";

fn service_type(service: &Node) -> &str {
    service.text_at(&["spec", "type"])
}

/// Returns `spec.clusterIP`: an address, `None` for a headless Service, or an empty string.
pub fn cluster_ip(service: &Node) -> &str {
    service.text_at(&["spec", "clusterIP"])
}

/// Returns true if the Service needs a `spec.clusterIP`.
pub fn needs_cluster_ip(service: &Node) -> bool {
    service_type(service) != "ExternalName"
}

fn may_have_node_ports(service: &Node) -> bool {
    matches!(service_type(service), "NodePort" | "LoadBalancer")
}

fn needs_health_check_port(service: &Node) -> bool {
    service_type(service) == "LoadBalancer"
        && service.text_at(&["spec", "externalTrafficPolicy"]) == "Local"
}

fn port_number<'n>(node: &'n Node, name: &str) -> Option<&'n str> {
    match &node.get(name)?.value {
        Value::Number(number) if number != "0" => Some(number),
        _ => None,
    }
}

/// Returns the path of the first field that the server would have to allocate.
pub fn unallocated(service: &Node) -> Option<String> {
    if needs_cluster_ip(service) && cluster_ip(service).is_empty() {
        return Some("spec.clusterIP".to_owned());
    }
    let spec = service.get("spec")?;
    let allocates = spec.get("allocateLoadBalancerNodePorts");
    if may_have_node_ports(service) && allocates.is_none_or(|on| on.value != Value::Bool(false)) {
        let mut ports = spec.items_at(&["ports"]).iter();
        if let Some(index) = ports.position(|port| port_number(port, "nodePort").is_none()) {
            return Some(format!("spec.ports[{index}].nodePort"));
        }
    }
    let is_missing =
        needs_health_check_port(service) && port_number(spec, HEALTH_CHECK_PORT).is_none();
    is_missing.then(|| format!("spec.{HEALTH_CHECK_PORT}"))
}

/// Returns the cluster IPs of a Service. The first one is usually listed twice.
pub fn addresses(service: &Node) -> impl Iterator<Item = &str> {
    service
        .items_at(&["spec", "clusterIPs"])
        .iter()
        .filter_map(Node::as_text)
        .chain([cluster_ip(service)])
        .filter(|address| !matches!(*address, "" | "None"))
}

/// Returns true if `cidr`, such as `10.96.0.0/12`, is valid and contains `address`.
pub fn is_in_range(address: IpAddr, cidr: &str) -> bool {
    let (network, length) = cidr.split_once('/').unwrap_or_default();
    let common_bits = match (address, network.parse()) {
        (IpAddr::V4(address), Ok(IpAddr::V4(network))) => {
            (address.to_bits() ^ network.to_bits()).leading_zeros()
        }
        (IpAddr::V6(address), Ok(IpAddr::V6(network))) => {
            (address.to_bits() ^ network.to_bits()).leading_zeros()
        }
        _ => return false,
    };
    length.parse().is_ok_and(|length: u32| length <= common_bits)
}

/// Returns the cluster IPs and node ports of a Service, as text: `node port 30080`.
pub fn allocations(service: &Node) -> Vec<String> {
    let Some(spec) = service.get("spec") else {
        return Vec::new();
    };
    let addresses = addresses(service);
    let ports = spec
        .items_at(&["ports"])
        .iter()
        .filter_map(|port| port_number(port, "nodePort"))
        .chain(port_number(spec, HEALTH_CHECK_PORT));
    let mut allocations: Vec<_> = addresses.map(|ip| format!("cluster IP {ip}")).collect();
    allocations.extend(ports.map(|port| format!("node port {port}")));
    allocations.sort_unstable();
    allocations.dedup();
    allocations
}

/// Removes the cluster IPs, so that [`keep_allocations`] supplies those of the replaced Service.
pub fn remove_addresses(service: &mut Node) {
    if let Some(spec) = service.get_mut("spec") {
        spec.remove(&ADDRESS_FIELDS);
    }
}

/// Gives `service` the allocations of `old` that it omits, and removes those that its new type does
/// not allow, as the server does in an update.
pub fn keep_allocations(service: &mut Node, old: &Node) {
    let has_lost = |needs: fn(&Node) -> bool| needs(old) && !needs(service);
    let is_balancer = |service: &Node| service_type(service) == "LoadBalancer";
    let mut dropped_fields = Vec::new();
    let mut kept_fields = Vec::new();
    if has_lost(needs_cluster_ip) {
        dropped_fields.extend(ADDRESS_FIELDS);
    } else if ["", cluster_ip(old)].contains(&cluster_ip(service)) {
        kept_fields.extend(ADDRESS_FIELDS);
    }
    if has_lost(needs_health_check_port) {
        dropped_fields.push(HEALTH_CHECK_PORT);
    } else if needs_health_check_port(service) {
        kept_fields.push(HEALTH_CHECK_PORT);
    }
    if has_lost(is_balancer) {
        dropped_fields.extend(["allocateLoadBalancerNodePorts", "loadBalancerClass"]);
    } else if is_balancer(service) {
        kept_fields.push("loadBalancerClass");
    }
    let drops_ports = has_lost(may_have_node_ports);
    if drops_ports && service.items_at(&["spec", "externalIPs"]).is_empty() {
        dropped_fields.push("externalTrafficPolicy");
    }
    let keeps_ports = may_have_node_ports(service);

    let (Some(spec), Some(old_spec)) = (service.get_mut("spec"), old.get("spec")) else {
        return;
    };
    spec.remove(&dropped_fields);
    for name in kept_fields {
        if let (None, Some(value)) = (spec.get(name), old_spec.get(name)) {
            spec.set(name, value.clone());
        }
    }

    let ports = spec.items_mut("ports");
    if drops_ports {
        ports.iter_mut().for_each(|port| port.remove(&["nodePort"]));
    } else if keeps_ports {
        keep_node_ports(ports, old_spec.items_at(&["ports"]));
    }
}

/// Gives each port without a node port that of the former port with the same name, unless another
/// port asks for that number.
fn keep_node_ports(ports: &mut [Node], old_ports: &[Node]) {
    let requested_numbers: Vec<String> =
        ports.iter().filter_map(|port| port_number(port, "nodePort")).map(str::to_owned).collect();
    for port in ports {
        let is_same = |old: &&Node| old.text_at(&["name"]) == port.text_at(&["name"]);
        let old = old_ports.iter().find(is_same);
        if port_number(port, "nodePort").is_none()
            && let Some(number) = old.and_then(|old| port_number(old, "nodePort"))
            && !requested_numbers.iter().any(|other| other == number)
        {
            port.set("nodePort", Node::new(Value::Number(number.into())));
        }
    }
}
