//go:build linux

package kubernetes_test

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/test/kit/harness"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// nodeAddress is the address at which pods reach the node. Ports can be fixed, because the test has its own network.
const nodeAddress = "10.88.0.1"

// startControlPlane starts etcd, the API server and the controller manager, and points kubectl and helm to them. It
// returns the path of the kubeconfig file.
func startControlPlane(t *testing.T) string {
	t.Helper()
	dir := t.TempDir()
	certificate, key := testkit.NewAuthority(t).Files(t, "kubernetes")
	kubeconfig := write(t, dir, "kubeconfig", `
apiVersion: v1
kind: Config
clusters: [{name: test, cluster: {server: "https://127.0.0.1:6443", insecure-skip-tls-verify: true}}]
users: [{name: admin, user: {token: admin}}]
contexts: [{name: test, context: {cluster: test, user: admin}}]
current-context: test
`)
	for name, value := range map[string]string{
		"KUBECONFIG": kubeconfig, "KUBECACHEDIR": dir, "HELM_CACHE_HOME": dir, "HELM_CONFIG_HOME": dir, "HELM_DATA_HOME": dir,
		"ETCD_UNSUPPORTED_ARCH": runtime.GOARCH, // without it, etcd 3.4 does not start on Arm
	} {
		require.NoError(t, os.Setenv(name, value)) //nolint:usetesting // t.Setenv forbids parallel subtests, and this binary runs only one test
	}
	const etcd = "http://127.0.0.1:2379"
	start(t, "etcd", "--listen-client-urls="+etcd, "--advertise-client-urls="+etcd, "--listen-peer-urls=http://127.0.0.1:2380")
	eventuallyRuns(t, "etcdctl", "--endpoints="+etcd, "endpoint", "health")
	start(t, "kube-apiserver", "--etcd-servers="+etcd, "--bind-address=127.0.0.1", "--advertise-address="+nodeAddress,
		"--feature-gates=PodTopologyLabelsAdmission=true", // the default since Kubernetes 1.35
		"--tls-cert-file="+certificate, "--tls-private-key-file="+key, "--service-cluster-ip-range=10.96.0.0/24",
		"--token-auth-file="+write(t, dir, "tokens.csv", "admin,admin,1,system:masters\n"), "--kubelet-preferred-address-types=InternalIP",
		"--service-account-issuer=https://test", "--service-account-key-file="+certificate, "--service-account-signing-key-file="+key)
	eventuallyRuns(t, "kubectl", "get", "--raw=/readyz")
	run(t, "kubectl", "create", "--filename=testdata/cluster.yaml")
	run(t, "kubectl", "wait", "--for=condition=Established", "--timeout="+waitTimeout.String(), "--all", "customresourcedefinitions")
	start(t, "kube-controller-manager", "--kubeconfig="+kubeconfig, "--leader-elect=false", "--secure-port=0",
		"--service-account-private-key-file="+key, "--flex-volume-plugin-dir="+filepath.Join(dir, "flex"))
	return kubeconfig
}

// release is a Helm release named mirror, in its own namespace.
type release struct {
	t         *testing.T
	namespace string
	values    string // the path of the values file
}

// newRelease creates a namespace that enforces the Pod Security level restricted. Its ResourceQuota rejects containers
// without requests or without a memory limit.
func newRelease(t *testing.T, namespace, values string) release {
	t.Helper()
	r := release{t, namespace, values}
	r.create(fmt.Sprintf(`
apiVersion: v1
kind: Namespace
metadata: {name: %s, labels: {pod-security.kubernetes.io/enforce: restricted}}
---
apiVersion: v1
kind: ResourceQuota
metadata: {name: quota}
spec: {hard: {requests.cpu: "32", requests.memory: 32Gi, limits.memory: 32Gi}}
`, namespace))
	r.await("resourcequota/quota", "{.status.hard.limits\\.memory}", "32Gi") // the quota has no effect before that
	r.await("serviceaccount/default", "{.metadata.name}", "default")
	testkit.KeepLog(t, "namespace "+namespace, r.state)
	return r
}

// line returns the command line of kubectl or helm for the release's namespace.
func (r release) line(program string, args ...string) []string {
	return slices.Concat([]string{program, "--namespace=" + r.namespace}, args)
}

func (r release) kubectl(args ...string) string {
	r.t.Helper()
	return run(r.t, r.line("kubectl", args...)...)
}

func (r release) create(manifests string, args ...string) {
	r.t.Helper()
	try(r.t, manifests, r.line("kubectl", append([]string{"create", "--filename=-"}, args...)...)...).OK(r.t)
}

// get returns the words of a JSONPath template. objects is a kind or KIND/NAME, optionally followed by flags.
func (r release) get(objects, path string) []string {
	r.t.Helper()
	return strings.Fields(r.kubectl(slices.Concat([]string{"get", "--ignore-not-found", "--output=jsonpath=" + path}, strings.Fields(objects))...))
}

// decode is like get for a template that selects one JSON value.
func (r release) decode(objects, path string, into any) {
	r.t.Helper()
	text := r.kubectl(append([]string{"get", "--output=jsonpath=" + path}, strings.Fields(objects)...)...)
	require.NoError(r.t, json.Unmarshal([]byte(text), into), text)
}

// await waits until get returns the wanted words.
func (r release) await(objects, path string, want ...string) {
	r.t.Helper()
	eventually(r.t, func() error {
		if got := r.get(objects, path); !slices.Equal(got, want) {
			return fmt.Errorf("%s of %s is %q, not %q", path, objects, got, want)
		}
		return nil
	})
}

// tryHelm runs helm install, upgrade or template with the release's values.
func (r release) tryHelm(verb string, args ...string) harness.Result {
	return try(r.t, "", r.line("helm", append([]string{verb, "mirror", chart, "--values=" + r.values}, args...)...)...)
}

func (r release) helm(verb string, args ...string) string {
	r.t.Helper()
	return r.tryHelm(verb, args...).OK(r.t)
}

// render returns the manifests of one template, as Argo CD would get them.
func (r release) render(template string, args ...string) string {
	r.t.Helper()
	return r.helm("template", append(args, "--show-only=templates/"+template)...)
}

// state returns the pods, their logs and the warnings of the namespace.
func (r release) state() string {
	var text strings.Builder
	for _, args := range []string{
		"logs --selector=app.kubernetes.io/instance=mirror --prefix --tail=200 --ignore-errors",
		"get pods --output=wide", "get events --field-selector=type=Warning,reason!=MissingClusterDNS",
	} {
		fmt.Fprintln(&text, try(r.t, "", r.line("kubectl", strings.Fields(args)...)...))
	}
	return text.String()
}
