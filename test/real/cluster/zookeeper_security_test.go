package cluster_test

import (
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/go-zookeeper/zk"
	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/test/kit/harness"
	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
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
		lab: newLab(t), secureAddr: z.SecureAddr,
		tls: fmt.Sprintf("tls: {ca_file: %s, cert_file: %s, key_file: %s}", z.Authority.File, cert, key),
	}
	l.cluster = "mirror"
	connect := func() *zk.Conn {
		conn, _, err := zk.Connect([]string{z.Addr()}, time.Minute, zk.WithLogger(hclog.NewNullLogger().StandardLogger(nil)))
		require.NoError(t, err)
		t.Cleanup(conn.Close)
		testkit.AwaitTrue(t, func() bool { return conn.State() == zk.StateHasSession })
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

// secured returns the changes to the configuration for the secure port. The argument security is added to the
// coordination section.
func (l *securedLab) secured(chroot, security string) []string {
	return []string{l.zookeeper.Addr(), l.secureAddr + chroot, "coordination: {", "coordination: {" + security + ", "}
}

// start starts a controller and a worker.
func (l *securedLab) start(t *testing.T, id, chroot, security string) (*harness.Process, *harness.Process) {
	t.Helper()
	b := l.newController(t, id+"-controller", l.secured(chroot, security)...)
	w := l.newWorker(t, id+"-worker", l.secured(chroot, security)...)
	b.Start()
	w.Start()
	return b, w
}

// mirror adds a new topic and waits until it is copied.
func (l *securedLab) mirror(t *testing.T, b *harness.Process, topic string) {
	t.Helper()
	l.kafka.CreateTopic(t, topic, 1, nil)
	l.kafka.Load(t, topic, 0, 100)
	addTopic(b, topic)
	b.API().AwaitCaughtUp(topic)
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
func causeway(t *testing.T, w *harness.Process, args ...string) harness.Result {
	t.Helper()
	result := harness.Run(t, slices.Concat([]string{"causeway"}, args, w.Args[1:])...)
	require.NotContains(t, result.String(), zooKeeperPassword)
	return result
}

// requireReason waits until a process is not ready, and until both its readiness response and its log contain all of
// the given strings.
func requireReason(t *testing.T, w *harness.Process, parts ...string) {
	t.Helper()
	w.API().AwaitBody("/readyz", http.StatusServiceUnavailable, parts...)
	for _, part := range parts {
		testkit.AwaitTrue(t, func() bool { return strings.Contains(w.Log(), part) }, "the log of %s lacks %s", w.Name, part)
	}
	require.NotContains(t, w.Log(), zooKeeperPassword)
}

func TestSecuredZooKeeper(t *testing.T) {
	testkit.LongOnly(t)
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
		output := causeway(t, w, "check").OK(t)
		require.NotRegexp(t, `(warning|error) +coordination`, output)
		causeway(t, w, "config", "show").OK(t)
		require.NotContains(t, w.Log()+b.Log(), zooKeeperPassword)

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
			requireReason(t, b, tc.reason...)
			result := causeway(t, w, "check")
			require.Equal(t, 1, result.Code, id)
			require.Regexp(t, `error +coordination.*`+tc.reason[len(tc.reason)-1], result.Stdout, id)
			b.Kill()
			w.Kill()
		}

		// This worker can join the cluster but cannot read the checkpoints. It must stop instead of copying the topic
		// again.
		w.Stop()
		wrong := []string{"offsets: {", "offsets: {auth: {username: causeway, password: x}, "}
		w.Configure(l.config(t, w.Name, append(wrong, l.secured(chroot, l.auth(zooKeeperPassword))...)...))
		w.Start()
		require.NotZero(t, w.AwaitExit())
		require.Contains(t, w.Log(), "offsets.auth")
		l.requireCopy(t, topic, 100)
	})

	t.Run("an open tree is reported and closed", func(t *testing.T) {
		t.Parallel()
		const chroot, topic = "/tenants/open", "open-zookeeper"
		b, w := l.start(t, "before", chroot, l.tls)
		l.mirror(t, b, topic)
		output := causeway(t, w, "check").Stdout
		require.Regexp(t, `warning +coordination.auth`, output)
		w.Stop()
		b.Stop()

		b, w = l.start(t, "after", chroot, l.auth(zooKeeperPassword))
		const hint = "causeway zookeeper secure"
		testkit.AwaitTrue(t, func() bool { return strings.Contains(w.Log(), hint) && strings.Contains(b.Log(), hint) })
		output = causeway(t, w, "check").Stdout
		require.Regexp(t, `warning +coordination.auth.*`+hint, output)
		causeway(t, w, "zookeeper", "secure").OK(t)
		require.Contains(t, l.requireClosed(t, chroot), chroot+l.offsetPath(topic, 0))
		output = causeway(t, w, "check").Stdout
		require.NotRegexp(t, `(warning|error) +coordination`, output)
		l.kafka.Load(t, topic, 100, 100)
		b.API().AwaitCaughtUp(topic)
		l.requireCopy(t, topic, 200)
	})
}
