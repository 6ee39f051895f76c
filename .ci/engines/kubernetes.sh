# shellcheck shell=bash
# Starts a Kubernetes cluster of one machine, inside the namespaces of `.ci/kubernetes`.

start_kubernetes() {
  start_control_plane
  start_kubelet
  start_dns
  create_volumes
  kubectl label namespace default pod-security.kubernetes.io/enforce=restricted
  eventually kubectl get serviceaccount default
  eventually kubectl wait --for condition=Ready node/machine
  kubectl get nodes --no-headers --output custom-columns=:..kubeletVersion,:..containerRuntimeVersion
}

start_control_plane() {
  local token
  token=$(openssl rand -hex 16)
  echo "$token,admin,1,system:masters" >/run/tokens
  openssl genrsa -out /run/accounts.key
  export KUBECONFIG=/run/kubeconfig
  cat >"$KUBECONFIG" <<END
current-context: test
contexts: [{ name: test, context: { cluster: test, user: test } }]
clusters: [{ name: test, cluster: { server: "https://10.88.0.1:6443", certificate-authority: /run/tls/apiserver.crt } }]
users: [{ name: test, user: { token: "$token" } }]
END
  start etcd --data-dir /var/lib/etcd
  start kube-apiserver --etcd-servers http://127.0.0.1:2379 --advertise-address 10.88.0.1 --cert-dir /run/tls \
    --token-auth-file /run/tokens --authorization-mode RBAC --service-cluster-ip-range 10.96.0.0/24 \
    --service-account-{,signing-}key-file=/run/accounts.key --service-account-issuer https://machine
  eventually kubectl get --raw /readyz
  start kube-controller-manager --kubeconfig "$KUBECONFIG" --secure-port 0 --leader-elect=false \
    --flex-volume-plugin-dir /run/plugins
  start kube-scheduler --kubeconfig "$KUBECONFIG" --secure-port 0 --leader-elect=false
}

start_kubelet() {
  local setting folder type options
  # The kubelet would set these for the whole machine.
  for setting in vm/{overcommit_memory=1,panic_on_oom=0} kernel/{panic=10,panic_on_oops=1} \
    kernel/keys/root_max{keys=1000000,bytes=25000000}; do
    replace_file "/proc/sys/${setting%=*}" "${setting#*=}"
  done
  # Mounted again, each hierarchy has the test's cgroup as its root.
  while read -r folder type options; do
    umount "$folder"
    mount --types "$type" --options "$options" cgroup "$folder"
  done <<<"$(findmnt --list --noheadings --types cgroup,cgroup2 --output TARGET,FSTYPE,OPTIONS)"

  mkdir /run/cni
  cp .ci/engines/network.conflist /run/cni
  start containerd --config .ci/engines/containerd.toml
  eventually ctr version
  ctr --namespace k8s.io images import "${state:?}/images.tar" >/dev/null
  for setting in nodes=zipnet simulator=zipnet-sim pause=pause; do
    ctr --namespace k8s.io images tag docker.io/library/{"${TEST_NAME:?}:${setting%=*}","${setting#*=}:latest"} >/dev/null
  done
  start kubelet --kubeconfig "$KUBECONFIG" --config .ci/engines/kubelet.yaml --node-ip 10.88.0.1
}

# In place of CoreDNS, dnsmasq serves the ready endpoints of each Service.
start_dns() {
  mkdir /run/names
  start dnsmasq --no-daemon --conf-file=/dev/null --no-resolv --no-hosts --local=/#/ --addn-hosts /run/names
  start copy_endpoints "$!"
}

copy_endpoints() {
  while sleep 2; do
    kubectl get endpointslices --output json | jq --raw-output '.items[]
      | .metadata.labels["kubernetes.io/service-name"] as $service | .endpoints[]? | select(.hostname and .conditions.ready)
      | "\(.addresses[0]) \(.hostname).\($service).default.svc.cluster.local"' >/run/names/pods || continue
    kill -HUP "$1"
  done
}

create_volumes() {
  local volume
  for volume in results=ReadWriteMany state-{1..4}=ReadWriteOnce; do
    mkdir -p "/var/lib/volumes/${volume%=*}"
    cat <<END
---
apiVersion: v1
kind: PersistentVolume
metadata: { name: ${volume%=*} }
spec:
  accessModes: [${volume#*=}]
  capacity: { storage: 1Gi }
  local: { path: /var/lib/volumes/${volume%=*} }
  nodeAffinity: { required: { nodeSelectorTerms: [matchExpressions: [{ key: kubernetes.io/hostname, operator: Exists }]] } }
END
  done | kubectl create --filename - >/dev/null
}
