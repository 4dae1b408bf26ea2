// Package kubernetes tests the Helm chart and the container image on real Kubernetes, without a Docker engine.
//
// One test installs and upgrades every mode on a real API server. The long tests also build the image with
// buildah, and run real pods with kubelet, containerd and crun. One of them runs docs/tutorials/kubernetes.md. Each test
// runs itself again inside new network, mount and PID namespaces, so no process, mount or network setting
// outlives it.
//
// `make kubernetes` installs Kubernetes, etcd and Helm into CAUSEWAY_KUBERNETES_HOME. The long tests also need root,
// and Debian's buildah, containerd, crun, containernetworking-plugins and prometheus. If a tool or a privilege is
// missing, the test is skipped.
//
// This command runs the long tests, and prints the duration of each step and the longest pause of a partition:
//
//	CAUSEWAY_LONG=1 go test -v -count=1 -timeout 30m -run RealPods ./test/nightly/kubernetes
//
// There is no kube-proxy, no DNS and no cgroup, so Service addresses, network policies and resource limits have no
// effect.
package kubernetes
