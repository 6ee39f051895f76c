//! Builds the QEMU command line for `zipnet-tdx image boot`.

use std::path::Path;

use serde_json::json;
use zipnet_transport::platform::service::Service;

use super::Arguments;

pub(super) const QEMU: &str = "qemu-system-x86_64";

pub(super) fn arguments(boot: &Arguments, service: Option<&Service>, control: &Path) -> Vec<String> {
    let image = &boot.image;

    let mut arguments = Vec::new();
    let mut put = |name: &str, value: &str| arguments.extend([format!("-{name}"), value.to_owned()]);
    if let Some(service) = service {
        let socket = match service {
            Service::Unix(path) => json!({ "type": "unix", "path": path.to_string_lossy() }),
            Service::Vsock { cid, port } => {
                json!({ "type": "vsock", "cid": cid.to_string(), "port": port.to_string() })
            }
        };
        put("accel", "kvm");
        put("cpu", "host");
        put("machine", "q35,kernel-irqchip=split,confidential-guest-support=tdx");
        let guest = json!({ "qom-type": "tdx-guest", "id": "tdx", "quote-generation-socket": socket });
        put("object", &guest.to_string());
    } else {
        put("accel", "tcg");
        put("cpu", "max");
        put("machine", "q35");
    }
    put("m", &boot.memory);
    put("smp", &boot.cpus.to_string());
    put("bios", &image.join("firmware.fd").to_string_lossy());
    put("kernel", &image.join("image.efi").to_string_lossy());
    put("netdev", &format!("{},id=net", boot.netdev));
    put("device", "virtio-net-pci,netdev=net,romfile=");
    if let Some(state) = &boot.state {
        put("drive", &format!("if=none,id=state,format=raw,file={}", quoted(state)));
        put("device", "virtio-blk-pci,drive=state,serial=zipnet-state");
    }
    put("chardev", &format!("socket,id=control,path={}", quoted(control)));
    put("device", "virtio-serial-pci,max_ports=2");
    put("device", &format!("virtserialport,chardev=control,name={}", zipnet_channel::PORT));
    put("serial", "stdio");
    put("display", "none");
    arguments.extend(["-nodefaults", "-no-user-config", "-no-reboot"].map(str::to_owned));
    arguments.extend(boot.more.iter().cloned());
    arguments
}

/// QEMU ends a value at a comma, unless it is doubled.
fn quoted(path: &Path) -> String {
    path.to_string_lossy().replace(',', ",,")
}
