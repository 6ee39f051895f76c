//! Configures the guest's network from the host's description. Addresses are static, because peers find a server by its
//! address.

use std::fs;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use rtnetlink::{Handle, LinkUnspec, RouteMessageBuilder, new_connection};

const LOOPBACK: &str = "lo";
const CARD: &str = "eth0";

/// The host's network description: addresses with a prefix length, and gateways without one.
#[derive(Debug, Default, PartialEq, Eq)]
struct Description {
    addresses: Vec<(IpAddr, u8)>,
    gateways: Vec<IpAddr>,
}

/// Brings up loopback, and configures the network card from a text like `10.0.2.15/24 10.0.2.2`.
pub(crate) async fn set_up(text: &str) -> Result<(), String> {
    let description = read(text)?;
    let (connection, handle, _) =
        new_connection().map_err(|reason| format!("open a netlink connection: {reason}"))?;
    tokio::spawn(connection);
    apply(&handle, &description).await
}

fn read(text: &str) -> Result<Description, String> {
    let mut description = Description::default();
    for word in text.split_whitespace() {
        let wrong = || format!("read the network {word:?}: write it like 10.0.2.15/24 10.0.2.2");
        let (address, prefix) =
            word.split_once('/').map_or((word, None), |(address, len)| (address, Some(len)));
        let address: IpAddr = address.parse().map_err(|_| wrong())?;
        match prefix {
            None => description.gateways.push(address),
            Some(len) => {
                let len_max = if address.is_ipv4() { 32 } else { 128 };
                let len = len.parse().ok().filter(|len| *len <= len_max).ok_or_else(wrong)?;
                description.addresses.push((address, len));
            }
        }
    }
    Ok(description)
}

async fn apply(handle: &Handle, description: &Description) -> Result<(), String> {
    switch_on(handle, LOOPBACK).await?;
    if description.addresses.is_empty() {
        return Ok(());
    }
    let card = switch_on(handle, CARD).await?;
    for (address, len) in &description.addresses {
        let added = handle.address().add_ip(card, *address, *len).execute().await;
        added.map_err(|reason| format!("set the address {address}/{len}: {reason}"))?;
    }
    for gateway in &description.gateways {
        let route = match gateway {
            IpAddr::V4(gateway) => RouteMessageBuilder::<Ipv4Addr>::new_static().gateway(*gateway).build(),
            IpAddr::V6(gateway) => RouteMessageBuilder::<Ipv6Addr>::new_static().gateway(*gateway).build(),
        };
        let added = handle.route().add(route).execute().await;
        added.map_err(|reason| format!("set the gateway {gateway}: {reason}"))?;
    }
    Ok(())
}

/// Brings an interface up, and returns its index.
async fn switch_on(handle: &Handle, name: &str) -> Result<u32, String> {
    let number = fs::read_to_string(format!("/sys/class/net/{name}/ifindex")).ok();
    let number = number.and_then(|number| number.trim().parse().ok());
    let number = number.ok_or_else(|| format!("find the network card {name}: the guest has none"))?;
    let switched = handle.link().set(LinkUnspec::new_with_ifindex(number).up().build()).execute().await;
    switched.map_err(|reason| format!("bring up {name}: {reason}"))?;
    Ok(number)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_network_is_addresses_and_gateways() {
        let ip = |text: &str| text.parse::<IpAddr>().expect("an address");
        let both = read("10.0.2.15/24 10.0.2.2\r\nfd00::5/64 fd00::1\n");
        let expected = Description {
            addresses: vec![(ip("10.0.2.15"), 24), (ip("fd00::5"), 64)],
            gateways: vec![ip("10.0.2.2"), ip("fd00::1")],
        };
        assert_eq!(both, Ok(expected));
        assert_eq!(read(""), Ok(Description::default()));
        for wrong in ["10.0.2", "10.0.2.15/33", "fd00::5/129", "10.0.2.15/", "host", "10.0.2.15/-1"] {
            assert!(read(wrong).is_err(), "{wrong}");
        }
    }
}
