//go:build linux

package kubernetes_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/test/kit/harness"
	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

const apiToken = "the-token-of-the-test-releases"

func TestRealPodsMirrorExactlyOnce(t *testing.T) {
	testkit.NotShort(t)
	onNode(t, func() {
		s := startSites(t)
		t.Run("run", s.testRunMode)
		t.Run("rendered", s.testRenderedManifests)
		t.Run("cluster", s.testClusterMode)
		t.Run("standalone", s.testStandaloneMode)
		t.Run("demo", func(t *testing.T) { // the demo needs a writable /tmp
			run(t, "kubectl", "run", "demo", "--image=causeway:"+imageTag, "--restart=Never", "--", "demo", "--for=2s")
			run(t, "kubectl", "wait", "pod/demo", "--for=jsonpath={.status.phase}=Succeeded", "--timeout="+waitTimeout.String())
		})
	})
}

// sites holds two Kafka clusters. Their brokers listen on loopback addresses, so pods reach them through gateways.
type sites struct {
	source, target *kafkatest.Cluster
	gateways       []*harness.Process
}

func startSites(t *testing.T) sites {
	t.Helper()
	s := sites{source: kafkatest.Start(t, kafkatest.Options{}), target: kafkatest.Start(t, kafkatest.Options{})}
	causeway, err := filepath.Abs(root + "/bin/causeway") // built for the image
	require.NoError(t, err)
	for prefix, c := range map[string]*kafkatest.Cluster{"91": s.source, "92": s.target} {
		s.gateways = append(s.gateways, start(t, causeway, "gateway", "--upstream="+c.Bootstrap()[0], "--advertise="+nodeAddress,
			"--listen="+nodeAddress+":"+prefix+"00", "--port-range="+prefix+"01-"+prefix+"01"))
	}
	return s
}

// newRelease prepares a release that mirrors the topic with the name of its namespace. It starts the producer.
func (s sites) newRelease(t *testing.T, namespace, mode string) (release, *traffic) {
	t.Helper()
	r := newRelease(t, namespace, write(t, t.TempDir(), "values.yaml", fmt.Sprintf(`
mode: %[1]s
image: {tag: %[2]s}
auth: {secret: token}
worker: {resources: {requests: {cpu: 100m}}}
config:
  route:
    source: {bootstrap: ["%[3]s:9100"]}
    target: {bootstrap: ["%[3]s:9200"]}
    topics: {include: [%[4]s]}
`, mode, imageTag, nodeAddress, namespace)))
	r.kubectl("create", "secret", "generic", "token", "--from-literal=token="+apiToken)
	return r, startTraffic(t, s.source, s.target, namespace)
}

func (s sites) testRunMode(t *testing.T) {
	r, f := s.newRelease(t, "run", "run")
	r.helm("install")
	first := r.awaitPods(3)
	require.Contains(t, run(t, r.line("helm", "test", "mirror", "--logs")...), "0 errors")

	// The schema cannot know that this pattern is invalid.
	err := r.tryHelm("upgrade", "--set=config.route.topics.exclude={(}").Err()
	require.ErrorContains(t, err, "route.topics.exclude[0]")
	require.Equal(t, first, r.awaitPods(3))

	r.requireRolloutStops(first)

	f.pauseDuring("the rolling upgrade", func() {
		r.helm("upgrade", "--set=config.worker.streams=2")
		require.NotContains(t, r.awaitPods(3), first[0])
	})
	f.pauseDuring("the scale-out", func() {
		r.helm("upgrade", "--reuse-values", "--set=worker.replicas=4")
		r.awaitBusyWorkers(r.awaitPods(4)[0], 4)
	})
	f.pauseDuring("the deletion of a pod", func() {
		r.kubectl("delete", "pod", r.awaitPods(4)[0])
		r.awaitBusyWorkers(r.awaitPods(4)[0], 4)
	})
	f.pauseDuring("the crash of a container", func() {
		pod := "pod/" + r.awaitPods(4)[0]
		id := r.get(pod, "{.status.containerStatuses[0].containerID}")[0]
		run(t, "ctr", "--namespace=k8s.io", "tasks", "kill", "--signal=SIGKILL", strings.TrimPrefix(id, "containerd://"))
		r.await(pod, "{.status.containerStatuses[0].restartCount}", "1")
		r.awaitPods(4)
	})
	s.duringOutage(func() {
		pods := r.awaitPods(4)
		eventually(t, func() error {
			err := try(t, "", "kubectl", "get", "--raw=/api/v1/namespaces/run/pods/"+pods[0]+":8080/proxy/readyz").Err()
			if err == nil {
				return errors.New("the pod has not noticed the outage")
			}
			return nil
		})
		// The first pod's replacement is not ready during the outage. It must not block the second eviction.
		r.evict(pods[0])
		r.evict(pods[1])
	})
	f.requireExactCopy()
	r.kubectl("delete", "deployments", "--all")
}

// requireRolloutStops upgrades to a wrong source address without the check before the upgrade. The old pods
// must keep running.
func (r release) requireRolloutStops(old []string) {
	r.t.Helper()
	r.helm("upgrade", "--no-hooks", "--set=config.route.source.bootstrap={"+nodeAddress+":1}")
	err := try(r.t, "", r.line("kubectl", "rollout", "status", "deployments", "--timeout=45s")...).Err()
	require.Error(r.t, err)
	r.await("deployments", "{.items[0].status.updatedReplicas}", "1")
	for _, pod := range old {
		r.await("pod/"+pod, "{.status.containerStatuses[0].ready}", "true")
	}
}

// testRenderedManifests applies the output of `helm template` in the order of Argo CD: first the PreSync hook, and then
// the other objects. The pods have a user ID like those that OpenShift assigns, and use their zone as their rack.
func (s sites) testRenderedManifests(t *testing.T) {
	r, f := s.newRelease(t, "rendered", "run")
	const (
		user   = "1000680000"
		values = "--set=worker.replicas=1,rack.enabled=true,podSecurityContext.runAsGroup=0," +
			"podSecurityContext.runAsUser=" + user + ",podSecurityContext.fsGroup=" + user
		hook = "pod/mirror-causeway-before-upgrade"
	)
	r.create(r.render("before-upgrade.yaml", values, "--set=config.route.topics.exclude={(}"))
	r.await(hook, "{.status.phase}", "Failed")
	require.Contains(t, r.kubectl("logs", hook), "route.topics.exclude[0]")
	r.kubectl("delete", hook)
	r.create(r.render("before-upgrade.yaml", values))
	r.await(hook, "{.status.phase}", "Succeeded")

	r.create(r.helm("template", values, "--no-hooks"))
	pod := r.awaitPods(1)[0]
	f.requireExactCopy()
	require.Contains(t, run(t, "ps", "-u", user), "causeway")
	config := run(t, "curl", "--fail", "--oauth2-bearer", apiToken, r.get("pod/"+pod, "{.status.podIP}")[0]+":8080/api/v1/config")
	require.Regexp(t, `client_rack\W+`+nodeZone, config)
	r.kubectl("delete", "deployments", "--all")
}

// The pods use TLS between them, with a certificate that does not have their addresses.
func (s sites) testClusterMode(t *testing.T) {
	r, f := s.newRelease(t, "cluster", "cluster")
	ca := testkit.NewAuthority(t)
	certificate, key := ca.Files(t, "mirror")
	r.kubectl("create", "secret", "generic", "tls", "--from-file=tls.crt="+certificate, "--from-file=tls.key="+key, "--from-file=ca.crt="+ca.File)
	zookeeper := forward(t, kafkatest.StartZooKeeper(t).Addr())
	r.helm("install", "--set=worker.replicas=2,tls.secret=tls,tls.peerName=localhost,config.coordination.zookeeper="+zookeeper)
	r.awaitPods(4)
	f.pauseDuring("the rolling upgrade", func() {
		r.helm("upgrade", "--reuse-values", "--set=config.worker.streams=2")
		r.awaitPods(4)
	})
	f.requireExactCopy()
	for _, controller := range []string{"mirror-causeway-controller-0", "mirror-causeway-controller-1"} {
		// The standby must reach the leader, and the leader must reach the workers at their new addresses.
		eventuallyRuns(t, r.line("kubectl", "exec", controller, "--", "causeway", "wait", "--lag=0", "--timeout=30s",
			"--api=https://localhost:8080", "--api-ca=/etc/causeway/tls/ca.crt")...)
	}
	r.kubectl("delete", "statefulsets", "--all")
}

func (s sites) testStandaloneMode(t *testing.T) {
	r, f := s.newRelease(t, "standalone", "standalone")
	volume := filepath.Join(os.TempDir(), "volume")
	require.NoError(t, os.Mkdir(volume, 0o700))
	require.NoError(t, os.Chown(volume, 65532, 65532)) // fsGroup does not apply to a host path
	r.create(`
apiVersion: v1
kind: PersistentVolume
metadata: {name: state}
spec: {capacity: {storage: 1Gi}, accessModes: [ReadWriteOnce], hostPath: {path: ` + volume + `}}`)
	r.helm("install")
	r.awaitPods(1)
	f.pauseDuring("the upgrade", func() {
		r.helm("upgrade", "--set=config.worker.streams=2")
		r.awaitPods(1)
	})
	f.requireExactCopy()
}

// duringOutage runs action while the pods can reach neither cluster.
func (s sites) duringOutage(action func()) {
	for _, gateway := range s.gateways {
		gateway.Kill()
	}
	defer func() {
		for _, gateway := range s.gateways {
			gateway.Start()
		}
	}()
	action()
}

// awaitPods waits until the rollouts have ended and the mirror has exactly count pods. It returns their names.
func (r release) awaitPods(count int) []string {
	r.t.Helper()
	const pods = "pods --selector=app.kubernetes.io/component!=check"
	r.kubectl("rollout", "status", "deployments,statefulsets", "--timeout="+waitTimeout.String())
	r.await(pods, "{.items[*].status.containerStatuses[0].ready}", slices.Repeat([]string{"true"}, count)...)
	return r.get(pods, "{.items[*].metadata.name}")
}

// awaitBusyWorkers waits until the API of a pod reports that count workers have partitions.
func (r release) awaitBusyWorkers(pod string, count int) {
	r.t.Helper()
	eventually(r.t, func() error {
		result := try(r.t, "", r.line("kubectl", "exec", pod, "--", "causeway", "workers", "list", "--output=json")...)
		if err := result.Err(); err != nil {
			return err
		}
		out := result.Stdout
		var workers []struct {
			State      string
			Partitions int
		}
		require.NoError(r.t, json.Unmarshal([]byte(out), &workers), out)
		busy := 0
		for _, w := range workers {
			if w.State == "active" && w.Partitions > 0 {
				busy++
			}
		}
		if busy != count {
			return fmt.Errorf("%d workers have partitions, not %d: %s", busy, count, out)
		}
		return nil
	})
}

// evict removes a pod in the way that `kubectl drain` does, which respects the disruption budget.
func (r release) evict(pod string) {
	r.t.Helper()
	eventually(r.t, func() error {
		return try(r.t, `{"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": "`+pod+`"}}`,
			"kubectl", "create", "--filename=-", "--raw=/api/v1/namespaces/"+r.namespace+"/pods/"+pod+"/eviction").Err()
	})
}

// forward makes a loopback address reachable for pods. It returns the address that they must use.
func forward(t *testing.T, to string) string {
	t.Helper()
	listener, err := new(net.ListenConfig).Listen(t.Context(), "tcp", nodeAddress+":0")
	require.NoError(t, err)
	var wg sync.WaitGroup
	t.Cleanup(func() { require.NoError(t, listener.Close()); wg.Wait() })
	// A failed connection is closed on both sides, and the client reconnects.
	pipe := func(from, into net.Conn) {
		defer context.AfterFunc(t.Context(), func() { _ = from.Close() })()
		_, _ = io.Copy(into, from)
		_ = into.Close()
	}
	wg.Go(func() {
		for client, err := listener.Accept(); err == nil; client, err = listener.Accept() {
			server, err := new(net.Dialer).DialContext(t.Context(), "tcp", to)
			if err != nil {
				_ = client.Close()
				continue
			}
			wg.Go(func() { pipe(client, server) })
			wg.Go(func() { pipe(server, client) })
		}
	})
	return listener.Addr().String()
}
