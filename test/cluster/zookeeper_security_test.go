package cluster_test

import (
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/go-zookeeper/zk"
	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/test/kafkatest"
	"github.com/causeway-mirror/causeway/test/testkit"
)

const zooKeeperPassword = "zk-s3cret"

// securedLab is a test environment whose ZooKeeper uses TLS. The znodes / and /tenants are read-only.
type securedLab struct {
	*lab

	secureAddr       string
	tls              string // the tls block of a valid client
	owner, anonymous *zk.Conn
}

func newSecuredLab(t *testing.T) *securedLab {
	t.Helper()
	z := kafkatest.StartTLSZooKeeper(t)
	cert, key := z.Authority.Files(t, "causeway")
	l := &securedLab{
		lab: &lab{kafka: kafkatest.Shared(t, kafkatest.Kafka3), cluster: "mirror"}, secureAddr: z.SecureAddr,
		tls: fmt.Sprintf("tls: {ca_file: %s, cert_file: %s, key_file: %s}", z.Authority.File, cert, key),
	}
	connect := func() *zk.Conn {
		conn, _, err := zk.Connect([]string{z.Addr()}, time.Minute, zk.WithLogger(hclog.NewNullLogger().StandardLogger(nil)))
		require.NoError(t, err)
		t.Cleanup(conn.Close)
		require.Eventually(t, func() bool { return conn.State() == zk.StateHasSession }, startTimeout, poll)
		return conn
	}
	l.owner, l.anonymous = connect(), connect()
	require.NoError(t, l.owner.AddAuth("digest", []byte("causeway:"+zooKeeperPassword)))
	for _, node := range []string{"/tenants", "/tenants/closed", "/tenants/open"} {
		_, err := l.owner.Create(node, nil, 0, zk.WorldACL(zk.PermAll))
		require.NoError(t, err)
	}
	for node, acl := range map[string][]zk.ACL{
		"/": zk.WorldACL(zk.PermRead), "/tenants": zk.WorldACL(zk.PermRead), "/tenants/closed": ownerACL(),
	} {
		_, err := l.owner.SetACL(node, acl, -1)
		require.NoError(t, err)
	}
	return l
}

func ownerACL() []zk.ACL { return zk.DigestACL(zk.PermAll, "causeway", zooKeeperPassword) }

// auth returns the auth and tls blocks for a password.
func (l *securedLab) auth(password string) string {
	return fmt.Sprintf("auth: {username: causeway, password: %s}, %s", password, l.tls)
}

// start starts a controller and a worker. The argument security is added to the coordination section of their
// configuration.
func (l *securedLab) start(t *testing.T, id, chroot, security string) (*controllerProcess, *worker) {
	t.Helper()
	address := l.secureAddr + chroot
	b, w := newController(t, l.lab, id+"-controller", address), newWorker(t, id+"-worker", workerConfig(l.lab, id+"-worker", address))
	for _, file := range []string{b.args[1], w.args[1]} {
		text, err := os.ReadFile(file)
		require.NoError(t, err)
		secured := strings.Replace(string(text), "session_timeout: "+session.String(), "session_timeout: 20s, "+security, 1)
		require.NoError(t, os.WriteFile(file, []byte(secured), 0o600))
	}
	b.start(t)
	w.start(t)
	return b, w
}

// mirror adds a new topic and waits until it is copied.
func (l *securedLab) mirror(t *testing.T, b *controllerProcess, topic string) {
	t.Helper()
	l.kafka.CreateTopic(t, topic, 1, nil)
	kafkatest.Load(t, l.kafka.Bootstrap(), kafkatest.LoadOptions{Topic: topic, Records: 100})
	b.post(t, "/topics", fmt.Sprintf(`{"topic": %q, "numPartitions": 1}`, topic), http.StatusOK)
	b.caughtUp(t, topic)
}

// requireClosed fails the test if any znode in the tree has an ACL other than the owner-only ACL. It returns the paths
// of all znodes.
func (l *securedLab) requireClosed(t *testing.T, node string) []string {
	t.Helper()
	acl, _, err := l.owner.GetACL(node)
	if errors.Is(err, zk.ErrNoNode) { // the znode was a Helix message that has since been processed and deleted
		return nil
	}
	require.NoError(t, err, node)
	require.Equal(t, ownerACL(), acl, node)
	nodes := []string{node}
	children, _, _ := l.owner.Children(node)
	for _, child := range children {
		nodes = append(nodes, l.requireClosed(t, node+"/"+child)...)
	}
	return nodes
}

// causeway runs the CLI with a worker's configuration file.
func causeway(t *testing.T, w *worker, args ...string) (exitCode int, output string) {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), filepath.Join(programs, "causeway"), append(args, w.args...)...)
	out, _ := cmd.CombinedOutput() // The exit code is returned.
	t.Logf("causeway %s:\n%s", args, out)
	require.NotContains(t, string(out), zooKeeperPassword)
	return cmd.ProcessState.ExitCode(), string(out)
}

// requireReason waits until a process is not ready, and until both its readiness response and its log contain all of
// the given strings.
func requireReason(t *testing.T, w *worker, parts ...string) {
	t.Helper()
	api := w.api(t)
	var body string
	require.Eventually(t, func() bool {
		var code int
		code, body = get(t, api+"/readyz")
		missing := func(part string) bool { return !strings.Contains(body, part) || !strings.Contains(w.log(), part) }
		return code == http.StatusServiceUnavailable && !slices.ContainsFunc(parts, missing)
	}, startTimeout, 50*time.Millisecond, w.id)
	t.Log(w.id, body)
	require.NotContains(t, w.log(), zooKeeperPassword)
}

func TestSecuredZooKeeper(t *testing.T) {
	testkit.Integration(t)
	t.Parallel()
	l := newSecuredLab(t)

	t.Run("no node is open", func(t *testing.T) {
		t.Parallel()
		const chroot, topic = "/tenants/closed/route", "secured-zookeeper"
		b, w := l.start(t, "valid", chroot, l.auth(zooKeeperPassword))
		l.mirror(t, b, topic)
		l.requireCopy(t, topic, 100)
		offset, idealState := chroot+l.offsetPath(topic, 0), chroot+"/mirror/IDEALSTATES/"+topic
		require.Subset(t, l.requireClosed(t, "/tenants/closed"), []string{
			offset, idealState, chroot + "/mirror/LIVEINSTANCES/valid-worker", chroot + "/consumers/mirror/causeway/" + topic + "/0",
			chroot + "/mirror/PROPERTYSTORE/causeway/controllers/valid-controller",
		})
		for _, node := range []string{offset, idealState} {
			_, err := l.anonymous.Set(node, []byte("0"), -1)
			require.ErrorIs(t, err, zk.ErrNoAuth, node)
			_, err = l.anonymous.Create(node+"1", nil, 0, zk.WorldACL(zk.PermAll))
			require.ErrorIs(t, err, zk.ErrNoAuth, node)
		}
		code, output := causeway(t, w, "check")
		require.Zero(t, code)
		require.NotRegexp(t, `(warning|error) +coordination`, output)
		code, _ = causeway(t, w, "config", "show")
		require.Zero(t, code)
		require.NotContains(t, w.log()+b.log(), zooKeeperPassword)

		for id, tc := range map[string]struct {
			security string
			reason   []string
		}{
			"wrong-password": {l.auth("not-" + zooKeeperPassword), []string{l.secureAddr, "/mirror", "coordination.auth"}},
			"no-credentials": {l.tls, []string{l.secureAddr, "/mirror", "coordination.auth"}},
			"no-tls":         {"auth: {username: causeway, password: x}", []string{l.secureAddr, "coordination.tls"}},
		} {
			b, w := l.start(t, id, chroot, tc.security)
			requireReason(t, w, tc.reason...)
			requireReason(t, b.worker, tc.reason...)
			code, output := causeway(t, w, "check")
			require.Equal(t, 1, code, id)
			require.Regexp(t, `error +coordination.*`+tc.reason[len(tc.reason)-1], output, id)
			b.kill(t)
			w.kill(t)
		}

		// This worker can join the cluster but cannot read the checkpoints. It must stop instead of copying the topic
		// again.
		w.stop(t)
		file, err := os.ReadFile(w.args[1])
		require.NoError(t, err)
		wrong := strings.Replace(string(file), "offsets: {", "offsets: {auth: {username: causeway, password: x}, ", 1)
		require.NoError(t, os.WriteFile(w.args[1], []byte(wrong), 0o600))
		w.start(t)
		require.Eventually(t, func() bool { return !w.run.Running() }, startTimeout, poll)
		require.NotZero(t, w.run.ExitCode())
		require.Contains(t, w.log(), "offsets.auth")
		l.requireCopy(t, topic, 100)
	})

	t.Run("an open tree is reported and closed", func(t *testing.T) {
		t.Parallel()
		const chroot, topic = "/tenants/open", "open-zookeeper"
		b, w := l.start(t, "before", chroot, l.tls)
		l.mirror(t, b, topic)
		_, output := causeway(t, w, "check")
		require.Regexp(t, `warning +coordination.auth`, output)
		w.stop(t)
		b.stop(t)

		b, w = l.start(t, "after", chroot, l.auth(zooKeeperPassword))
		const hint = "causeway zookeeper secure"
		require.Eventually(t, func() bool { return strings.Contains(w.log(), hint) && strings.Contains(b.log(), hint) }, startTimeout, poll)
		_, output = causeway(t, w, "check")
		require.Regexp(t, `warning +coordination.auth.*`+hint, output)
		code, _ := causeway(t, w, "zookeeper", "secure")
		require.Zero(t, code)
		require.Contains(t, l.requireClosed(t, chroot), chroot+l.offsetPath(topic, 0))
		_, output = causeway(t, w, "check")
		require.NotRegexp(t, `(warning|error) +coordination`, output)
		kafkatest.Load(t, l.kafka.Bootstrap(), kafkatest.LoadOptions{Topic: topic, First: 100, Records: 100})
		b.caughtUp(t, topic)
		l.requireCopy(t, topic, 200)
	})
}
