//go:build linux

package kubernetes_test

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/causeway-mirror/causeway/test/kit/harness"
	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

const (
	imageTag = "test" // the tag of the image that the test builds
	nodeZone = "zone-a"
)

// onNode runs the body of a long test with Kubernetes and one node.
func onNode(t *testing.T, body func()) {
	t.Helper()
	testkit.LongOnly(t)
	needsNode(t)
	kafkatest.Require(t)
	run(t, "go", "-C", root, "mod", "download") // the image is built without a network
	inNamespaces(t, func() {
		startNode(t)
		body()
	})
}

// needsNode skips the test unless this machine can run pods.
func needsNode(t *testing.T) {
	t.Helper()
	harness.Needs(t, "kubelet", "kube-scheduler", "containerd", "ctr", "crun", "buildah", "make", "prometheus", "curl", "openssl", "/usr/lib/cni/bridge")
	if os.Geteuid() != 0 {
		t.Skip(testkit.NeedsPrivileges + "kubelet must run as root")
	}
}

// startNode builds the images, and starts Kubernetes with one node that has them. Call it only inside inNamespaces.
func startNode(t *testing.T) {
	t.Helper()
	dir := os.TempDir() // inNamespaces removes it
	run(t, "sh", "testdata/node.sh", dir, nodeAddress)
	start(t, "containerd", "--config="+filepath.Join(dir, "containerd.toml"))
	eventuallyRuns(t, "ctr", "version")

	buildah := []string{"buildah", "--storage-driver=vfs"}
	run(t, "make", "-C", root, "image-buildah", "VERSION="+imageTag, "BUILDAH="+strings.Join(buildah, " "))
	pause := t.TempDir()
	run(t, "env", "CGO_ENABLED=0", "go", "build", "-buildvcs=false", "-o", pause, "./testdata/pause")
	run(t, slices.Concat(buildah, []string{"build", "--file=testdata/pause/Dockerfile", "--tag=pause:1", pause})...)
	for image, name := range map[string]string{"causeway:" + imageTag: "docker.io/library/causeway:" + imageTag, "pause:1": "localhost/pause:1"} {
		archive := filepath.Join(t.TempDir(), "image.tar")
		run(t, slices.Concat(buildah, []string{"push", image, "docker-archive:" + archive + ":" + name})...)
		run(t, "ctr", "--namespace=k8s.io", "images", "import", archive)
	}

	kubeconfig := "--kubeconfig=" + startControlPlane(t)
	start(t, "kube-scheduler", kubeconfig, "--leader-elect=false", "--secure-port=0")
	start(t, "kubelet", kubeconfig, "--config="+filepath.Join(dir, "kubelet.yaml"), "--hostname-override=node", "--node-ip="+nodeAddress,
		"--node-labels=topology.kubernetes.io/zone="+nodeZone)
	eventuallyRuns(t, "kubectl", "wait", "--for=condition=Ready", "node/node")
}
