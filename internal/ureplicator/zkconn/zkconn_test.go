package zkconn

import (
	"crypto/tls"
	"fmt"
	"path"
	"strings"
	"testing"
	"time"

	"github.com/go-zookeeper/zk"
	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

func TestMain(m *testing.M) { kafkatest.Main(m) }

func user(password string) Security {
	return Security{Digest: NewDigest("mirror", password), AuthKey: "coordination.auth", TLSKey: "coordination.tls"}
}

// connect returns a client that has a session.
func connect(t *testing.T, server string, security Security, sessionTimeout time.Duration) *zk.Conn {
	t.Helper()
	return open(t, Config{Address: server, Security: security, SessionTimeout: sessionTimeout, Renew: true}).conn
}

func create(t *testing.T, conn *zk.Conn, acl []zk.ACL, nodes ...string) {
	t.Helper()
	for _, node := range nodes {
		_, err := conn.Create(node, nil, 0, acl)
		require.NoError(t, err, node)
	}
}

func TestRequestsAreAuthenticatedAfterReconnectAndExpiry(t *testing.T) {
	t.Parallel()
	z := kafkatest.SharedZooKeeper(t)
	security, node := user("s3cret"), "/"+t.Name()
	create(t, connect(t, z.Addr(), security, time.Minute), security.ACL(), node)
	proxy := z.Proxy()
	conn := connect(t, proxy.Addr(), security, 2*time.Second)
	// The write is retried continuously, so it is the first request on each new connection.
	write := func() {
		for end := time.Now().Add(testkit.Timeout); ; {
			_, err := conn.Set(node, nil, -1)
			require.NotErrorIs(t, err, zk.ErrNoAuth)
			if err == nil {
				return
			}
			require.True(t, time.Now().Before(end), err)
		}
	}
	write()
	proxy.Cut()
	write()
	session := conn.SessionID()
	proxy.Refuse()
	proxy.Cut()
	testkit.AwaitTrue(t, func() bool { return !z.HasSession(t, session) })
	require.NoError(t, proxy.Heal())
	write()
	require.NotEqual(t, session, conn.SessionID())
}

func TestOpenNodesAreReportedAndSecured(t *testing.T) {
	t.Parallel()
	z := kafkatest.SharedZooKeeper(t)
	chroot := "/" + t.Name()
	anonymous := connect(t, z.Addr(), Security{}, time.Minute)
	ours := []string{chroot + "/consumers/g", chroot + "/consumers/g/offsets", chroot + "/consumers/g/offsets/t"}
	shared := []string{chroot, chroot + "/consumers", chroot + "/consumers/other"}
	create(t, anonymous, zk.WorldACL(zk.PermAll), append(shared, ours...)...)
	_, err := anonymous.SetACL(ours[2], append(zk.WorldACL(zk.PermAll), zk.DigestACL(zk.PermAll, "intruder", "x")...), -1)
	require.NoError(t, err)
	tree := OffsetsTree(z.Addr()+chroot, user("old"), "g")
	inspect := func() []string {
		report, err := tree.Inspect(t.Context(), AllNodes)
		require.NoError(t, err)
		return report.Open
	}
	secure := func(oldPassword string) int {
		report, err := tree.Secure(t.Context(), oldPassword)
		require.NoError(t, err)
		return report.Changed
	}
	require.Equal(t, ours, inspect())

	tree.Security.WorldReadable = true
	require.Equal(t, len(ours), secure(""))
	require.Empty(t, inspect())
	for _, node := range ours {
		_, _, err = anonymous.Get(node)
		require.NoError(t, err)
		_, err = anonymous.Set(node, nil, -1)
		require.ErrorIs(t, err, zk.ErrNoAuth)
	}
	for _, node := range shared {
		_, err = anonymous.Set(node, nil, -1)
		require.NoError(t, err, "a node that is shared with another group stays open")
	}

	tree.Security = user("new")
	_, err = tree.Inspect(t.Context(), AllNodes)
	require.ErrorIs(t, err, ErrDenied, "a wrong password is detected although the nodes are readable")
	require.Equal(t, len(ours), secure("old"))
	require.Zero(t, secure(""))
	require.Empty(t, inspect())
	acl, _, err := connect(t, z.Addr(), tree.Security, time.Minute).GetACL(ours[2])
	require.NoError(t, err)
	require.Equal(t, tree.Security.ACL(), acl, "the intruder, the old password and world read access are gone")
	children, _, err := anonymous.Children(path.Dir(ours[0]))
	require.NoError(t, err)
	require.ElementsMatch(t, []string{"g", "other"}, children)
}

func TestForeignNodeDoesNotLeaveTheOthersOpen(t *testing.T) {
	t.Parallel()
	z, root := kafkatest.SharedZooKeeper(t), "/"+t.Name()
	anonymous := connect(t, z.Addr(), Security{}, time.Minute)
	create(t, anonymous, zk.WorldACL(zk.PermAll), root, root+"/a", root+"/a/b")
	create(t, anonymous, zk.DigestACL(zk.PermAll, "intruder", "x"), root+"/foreign")
	_, err := HelixTree(z.Addr(), user("s3cret"), t.Name()).Secure(t.Context(), "")
	require.ErrorIs(t, err, ErrDenied)
	require.ErrorContains(t, err, root+"/foreign")
	_, _, err = anonymous.Get(root + "/a/b")
	require.ErrorIs(t, err, zk.ErrNoAuth)
}

func TestTLSMismatchNamesTheServerAndTheKey(t *testing.T) {
	testkit.Integration(t)
	t.Parallel()
	z := kafkatest.StartTLSZooKeeper(t)
	pair, err := tls.LoadX509KeyPair(z.Authority.Files(t, "client"))
	require.NoError(t, err)
	valid := &tls.Config{RootCAs: z.Authority.Pool(), Certificates: []tls.Certificate{pair}}
	secured := func(cfg *tls.Config) Security {
		security := user("s3cret")
		if cfg != nil {
			security.TLS = func() (*tls.Config, error) { return cfg.Clone(), nil }
		}
		return security
	}
	create(t, connect(t, z.SecureAddr, secured(valid), time.Minute), secured(valid).ACL(), "/closed")
	for name, tc := range map[string]struct {
		server string
		tls    *tls.Config
	}{
		"plaintext to the TLS port": {z.SecureAddr, nil},
		"TLS to the plaintext port": {z.Addr(), valid},
		"unknown CA":                {z.SecureAddr, &tls.Config{RootCAs: testkit.NewAuthority(t).Pool(), Certificates: valid.Certificates}},
		"wrong server name":         {z.SecureAddr, &tls.Config{RootCAs: valid.RootCAs, Certificates: valid.Certificates, ServerName: "other"}},
		"no client certificate":     {z.SecureAddr, &tls.Config{RootCAs: valid.RootCAs}},
	} {
		_, err := HelixTree(tc.server, secured(tc.tls), "closed").Inspect(t.Context(), 1)
		t.Log(name, err)
		require.ErrorIs(t, err, errUnreachable, name)
		require.ErrorContains(t, err, tc.server, name)
		require.ErrorContains(t, err, "coordination.tls", name)
	}
	certificateOnly := secured(valid)
	certificateOnly.Digest = nil
	_, _, err = connect(t, z.SecureAddr, certificateOnly, time.Minute).Get("/closed")
	require.ErrorIs(t, err, zk.ErrNoAuth, "the client certificate alone grants nothing")
}

func TestSecurityNeverPrintsThePassword(t *testing.T) {
	t.Parallel()
	security := user("s3cret")
	nested := struct{ hidden Security }{security}
	text := fmt.Sprintf("%v %+v %#v %s %+v %v", security, security, security, security.Digest, nested, security.denied("zk:2181", zk.ErrNoAuth))
	require.NotContains(t, text, "s3cret")
	require.NotContains(t, text, strings.TrimPrefix(security.ACL()[0].ID, "mirror:"))
}
