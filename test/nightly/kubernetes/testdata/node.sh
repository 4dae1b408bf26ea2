#!/bin/sh
# Prepares the test's own network and mount namespaces for kubelet and containerd, and writes their configuration into
# the directory $1. $2 is the node's address. Never run this outside those namespaces.
set -eu
[ "${CAUSEWAY_TEST_NAMESPACES:-}" = 1 ]
cd "$1"

ip link add cni0 type bridge
ip address add "$2/24" dev cni0
ip link set cni0 up

# The mounts are private to this namespace already. kubelet needs them to be shared with its containers.
mount --make-rshared /
mount -t tmpfs tmpfs /run
mkdir lib log cni
mount --bind "$PWD/lib" /var/lib
mount --bind "$PWD/log" /var/log

# Cgroups and these kernel settings belong to the whole machine, so nothing may change them.
awk '$2 ~ "^/sys/fs/cgroup" {print $2}' /proc/self/mounts | while read -r path; do mount -o remount,bind,ro "$path"; done
if mountpoint -q /sys/fs/cgroup/unified; then umount -l /sys/fs/cgroup/unified; fi # crun refuses the hybrid layout
for path in /proc/sys/vm /proc/sys/kernel; do mount --bind -o ro $path $path; done
# kubelet exits unless it finds these values or can set them.
for setting in vm/overcommit_memory=1 vm/panic_on_oom=0 kernel/panic=10 kernel/panic_on_oops=1 \
  kernel/keys/root_maxkeys=1000000 kernel/keys/root_maxbytes=25000000; do
  file=$(mktemp "$PWD/sysctl.XXXXXX")
  echo "${setting#*=}" >"$file"
  mount --bind "$file" "/proc/sys/${setting%=*}"
done

printf '#!/bin/sh\nexec crun --cgroup-manager=disabled "$@"\n' >runtime
chmod +x runtime

cat >cni/bridge.conflist <<END
{"cniVersion": "0.4.0", "name": "pods", "plugins": [{"type": "bridge", "bridge": "cni0", "isGateway": true,
  "ipam": {"type": "host-local", "subnet": "${2%.*}.0/24", "routes": [{"dst": "0.0.0.0/0"}]}}]}
END

cat >containerd.toml <<END
version = 2
[plugins."io.containerd.internal.v1.opt"]
  path = "$PWD/opt"
[plugins."io.containerd.grpc.v1.cri"]
  sandbox_image = "localhost/pause:1"
  disable_cgroup = true
  disable_apparmor = true
  restrict_oom_score_adj = true
  cni = {bin_dir = "/usr/lib/cni", conf_dir = "$PWD/cni"}
[plugins."io.containerd.grpc.v1.cri".containerd.runtimes.runc]
  runtime_type = "io.containerd.runc.v2"
  options = {BinaryName = "$PWD/runtime"}
END

cat >kubelet.yaml <<END
apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
authentication: {anonymous: {enabled: true}, webhook: {enabled: false}}
authorization: {mode: AlwaysAllow}
cgroupsPerQOS: false
enforceNodeAllocatable: []
evictionHard: {memory.available: 1Mi}
failSwapOn: false
imageGCHighThresholdPercent: 100
makeIPTablesUtilChains: false
oomScoreAdj: 0
resolvConf: ""
volumePluginDir: $PWD/volume-plugins
END
