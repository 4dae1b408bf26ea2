package faults_test

import (
	"fmt"
	"math/rand/v2"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/test/kit/harness"
	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// newMirror prepares a `causeway run` process, which keeps its state directory across restarts.
func newMirror(t *testing.T, name string, flags ...string) *harness.Process {
	t.Helper()
	line := []string{"causeway", "run", "--state", "state", "--listen", "127.0.0.1:0", "--memory", "128MiB"}
	return harness.NewProcess(t, name, append(line, flags...)...)
}

// mirrorWithin prepares a mirror that copies each topic to TOPIC.copy in the same cluster.
func mirrorWithin(t *testing.T, k *kafkatest.Cluster, topics string, flags ...string) *harness.Process {
	t.Helper()
	route := routeFlags(k.Bootstrap(), k.Bootstrap(), topics, "--rename", "{topic}.copy")
	return newMirror(t, "mirror", append(route, flags...)...)
}

// routeFlags returns the command-line flags for the source, the target and the topics, followed by any extra flags.
func routeFlags(src, dst []string, topics string, more ...string) []string {
	return append([]string{"--source", strings.Join(src, ","), "--target", strings.Join(dst, ","), "--topics", topics}, more...)
}

func stateDir(m *harness.Process) string { return filepath.Join(m.Dir, "state") }

// copyState copies the state directory of a stopped or paused mirror to a mirror that has not started yet.
func copyState(t *testing.T, from, to *harness.Process) {
	t.Helper()
	require.NoError(t, os.CopyFS(stateDir(to), os.DirFS(stateDir(from))))
}

// awaitMirroring produces a few records and waits until they are mirrored. Call it after Start, so that faults are
// injected only when the mirror has finished starting.
func awaitMirroring(t *testing.T, m *harness.Process, k *kafkatest.Cluster, topic string) {
	t.Helper()
	k.Load(t, topic, 900_000_000, 200)
	m.API().AwaitCaughtUp(topic)
}

// awaitCheckpoint waits until the checkpoint of a one-partition topic reaches the given offset.
func awaitCheckpoint(m *harness.Process, topic string, offset int64) {
	m.API().AwaitPartitions(topic, 1, func(p harness.Partition) bool { return p.Committed >= offset })
}

// awaitCondition waits until the route has a condition that names the subjects, and requires that /readyz fails.
func awaitCondition(t *testing.T, m *harness.Process, code status.Code, subjects ...string) status.Condition {
	t.Helper()
	var condition status.Condition
	testkit.Await(t, func() error {
		var response struct{ Route status.Route }
		m.API().Read("/api/v1/status", &response)
		var found bool
		condition, found = status.Find(response.Route.Conditions, code)
		unnamed := slices.ContainsFunc(subjects, func(s string) bool { return !slices.Contains(condition.Subjects, s) })
		if !found || unnamed {
			return fmt.Errorf("no condition %s of %q: %+v", code, subjects, response.Route.Conditions)
		}
		return nil
	})
	m.API().Require(http.StatusServiceUnavailable, http.MethodGet, "/readyz", "")
	return condition
}

// reset moves a one-partition topic to the given source offset through the API.
func reset(m *harness.Process, topic, to string) {
	m.API().Require(http.StatusAccepted, http.MethodPost, "/api/v1/topics/"+topic+"/partitions/0/reset", `{"to":"`+to+`"}`)
}

// randomDelay waits for a random time of at most limit, so that the next fault hits at a different instant in each run.
func randomDelay(t *testing.T, limit time.Duration) {
	t.Helper()
	testkit.Sleep(t.Context(), rand.N(limit))
}
