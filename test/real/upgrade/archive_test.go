package upgrade_test

import (
	"archive/zip"
	"bytes"
	"flag"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

var record = flag.String("record", "", "NAME=COMMIT: store the state that the programs of COMMIT write in testdata/NAME.zip")

// TestStoredStateIsResumed starts the current programs on the state that each released commit wrote.
func TestStoredStateIsResumed(t *testing.T) {
	t.Parallel()
	if name, commit, found := strings.Cut(*record, "="); found {
		recordArchive(t, build(t, commit), filepath.Join("testdata", name+".zip"))
		return
	}

	archives, err := filepath.Glob(filepath.Join("testdata", "*.zip"))
	require.NoError(t, err)
	require.NotEmpty(t, archives)
	for _, path := range archives {
		t.Run(strings.TrimSuffix(filepath.Base(path), ".zip"), func(t *testing.T) {
			t.Parallel()
			// The archive gets older every day. The brokers expire its producer IDs after a minute instead of a day, so that
			// a later run behaves like the runs of today.
			sites := startSites(t, extract(t, path), map[string]string{"producer.id.expiration.ms": "60000"})
			together(t, sites, current, map[string]scenario{"spill": resumeSpill, "gateway": resumeGateway}, resumeHistory)
		})
	}
}

func recordArchive(t *testing.T, release programs, path string) {
	t.Helper()
	sites := startSites(t, t.TempDir(), nil)
	together(t, sites, release, map[string]scenario{"gateway": recordGateway}, recordHistory)
	require.False(t, t.Failed())
	recordSpill(t, sites, release) // last, because it stops the target

	require.NoError(t, sites.a.Snapshot(filepath.Join(sites.dir, "a")))
	require.NoError(t, sites.b.Snapshot(filepath.Join(sites.dir, "b")))
	var content bytes.Buffer
	archive := zip.NewWriter(&content)
	require.NoError(t, archive.AddFS(os.DirFS(sites.dir)))
	require.NoError(t, archive.Close())
	require.NoError(t, os.WriteFile(path, content.Bytes(), 0o600))
}

func extract(t *testing.T, path string) (dir string) {
	t.Helper()
	archive, err := zip.OpenReader(path)
	require.NoError(t, err)
	defer archive.Close()
	dir = t.TempDir()
	require.NoError(t, os.CopyFS(dir, archive))
	return dir
}

type scenario func(t *testing.T, on sites, release programs)

// together runs some scenarios, and one more with each backend. They run at the same time, whatever the limit of -parallel is,
// because they mostly wait for timers.
func together(t *testing.T, on sites, release programs, scenarios map[string]scenario, ofBackend func(*testing.T, *deployment)) {
	t.Helper()
	var running sync.WaitGroup
	defer running.Wait()
	for name, run := range scenarios {
		running.Go(func() {
			t.Run(name, func(t *testing.T) { run(t, on, release) })
		})
	}
	for _, backend := range backends {
		running.Go(func() {
			t.Run(backend, func(t *testing.T) { ofBackend(t, newDeployment(t, on, backend, release)) })
		})
	}
}

// sites holds the two clusters, and the directory with the other files of an archive.
type sites struct {
	a, b *kafkatest.Cluster
	dir  string
}

// startSites starts the clusters with the data in dir, if there is any.
func startSites(t *testing.T, dir string, config map[string]string) sites {
	t.Helper()
	all := map[string]string{
		"log.retention.ms":             "-1",
		"offsets.retention.minutes":    "2000000000",
		"zookeeper.session.timeout.ms": "60000",
		"authorizer.class.name":        "kafka.security.authorizer.AclAuthorizer",
		"super.users":                  "User:ANONYMOUS",
	}
	maps.Copy(all, config)
	start := func(name string) *kafkatest.Cluster {
		options := kafkatest.Options{Version: kafkatest.Kafka3, Config: all}
		if _, err := os.Stat(filepath.Join(dir, name)); err == nil {
			options.Snapshot = filepath.Join(dir, name)
		}
		cluster := kafkatest.Start(t, options)
		if options.Snapshot != "" {
			awaitLogs(t, cluster)
		}
		return cluster
	}
	return sites{a: start("a"), b: start("b"), dir: dir}
}

// awaitLogs waits until a broker serves the partitions of its snapshot. It accepts connections before that.
func awaitLogs(t *testing.T, cluster *kafkatest.Cluster) {
	t.Helper()
	admin := kafkatest.NewSite(t, cluster.Bootstrap()).Admin
	testkit.AwaitTrue(t, func() bool {
		listed, err := admin.ListEndOffsets(t.Context())
		return err == nil && listed.Error() == nil && len(listed) > 0
	}, "the broker does not serve its logs")
}
