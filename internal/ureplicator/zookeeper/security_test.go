package zookeeper

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/go-zookeeper/zk"
	"github.com/stretchr/testify/require"
	"go.yaml.in/yaml/v3"

	"github.com/causeway-mirror/causeway/internal/config"
	"github.com/causeway-mirror/causeway/internal/yamlconf"
)

func TestZooKeeperCredentialsAreInheritedOnlyWithinTheEnsemble(t *testing.T) {
	t.Parallel()
	const coordination = `coordination: {zookeeper: "a:2181,b:2181/x", auth: {username: u, password: "${PASSWORD}"}, tls: {enabled: true}}` + "\n"
	file := filepath.Join(t.TempDir(), "password")
	require.NoError(t, os.WriteFile(file, []byte("other\n"), 0o600))
	inherited := zk.DigestACL(zk.PermAll, "u", "s3cret")
	own := zk.DigestACL(zk.PermAll, "o", "other")
	open := zk.WorldACL(zk.PermAll)
	for offsets, want := range map[string]struct {
		acl []zk.ACL
		tls bool
	}{
		`{}`:                           {inherited, true},
		`{zookeeper: "B, a:2181/y"}`:   {inherited, true},
		`{zookeeper: "c:2181/x"}`:      {open, false},
		`{zookeeper: "a:2182"}`:        {open, false},
		`{zookeeper: "a:2181,c:2181"}`: {open, false},
		`{auth: {username: o, password_file: ` + file + `}}`:               {own, true},
		`{zookeeper: c, auth: {username: o, password_file: ` + file + `}}`: {own, false},
	} {
		f := config.Default()
		env := func(string) (string, bool) { return "s3cret", true }
		require.NoError(t, yamlconf.Decode([]byte(coordination+"offsets: "+offsets), &f, env))
		trees, err := TreesOf(f.SectionRoute())
		require.NoError(t, err)
		require.Equal(t, inherited, trees.Coordination.Security.ACL())
		require.Equal(t, want.acl, trees.Offsets.Security.ACL(), offsets)
		require.Equal(t, want.tls, trees.Offsets.Security.TLS != nil, offsets)
		shown, err := yaml.Marshal(f)
		require.NoError(t, err)
		require.NotContains(t, string(shown), "s3cret")
	}
}
