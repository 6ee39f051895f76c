apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
# Only the test's own network can reach the kubelet.
authentication: { anonymous: { enabled: true }, webhook: { enabled: false } }
authorization: { mode: AlwaysAllow }
clusterDNS: [10.88.0.1]
clusterDomain: cluster.local
resolvConf: ""
makeIPTablesUtilChains: false
volumePluginDir: /run/plugins
failSwapOn: false
oomScoreAdj: 0
# The machine's disk may be nearly full, and a removed image could not be pulled again.
evictionHard: { nodefs.available: 100Mi }
imageGCHighThresholdPercent: 100
