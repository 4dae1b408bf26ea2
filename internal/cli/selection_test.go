package cli

import (
	"net/http"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
)

// runningRoute is a mirror between two embedded clusters.
type runningRoute struct {
	api   string
	flags []string // the cluster and topic flags, for the check and verify commands
}

func startRoute(t *testing.T, source *kfake.Cluster, config string) runningRoute {
	t.Helper()
	r := runningRoute{flags: []string{
		"--source", source.ListenAddrs()[0], "--target", embedded(t).ListenAddrs()[0], "--config", writeFile(t, config),
	}}
	p := start(t, append([]string{"run", "--listen", "127.0.0.1:0", "--state", filepath.Join(t.TempDir(), "state")}, r.flags...)...)
	t.Cleanup(func() { require.Equal(t, 0, p.end(t), p.errs.String()) })
	r.api = p.api(t)
	return r
}

// run runs a command against the route and returns its exit code and all of its output.
func (r runningRoute) run(t *testing.T, args ...string) (int, string) {
	t.Helper()
	where := []string{"--api", r.api}
	if args[0] == "check" || args[0] == "verify" {
		where = r.flags
	}
	code, stdout, stderr := command(t.Context(), append(args, where...)...)
	return code, stdout + stderr
}

func (r runningRoute) require(t *testing.T, code int, text string, args ...string) {
	t.Helper()
	got, output := r.run(t, args...)
	require.Equal(t, code, got, output)
	require.Contains(t, output, text, args)
}

func (r runningRoute) awaitStatus(t *testing.T, text string) {
	t.Helper()
	require.Eventually(t, func() bool {
		_, output := r.run(t, "status")
		return strings.Contains(output, text)
	}, time.Minute, 20*time.Millisecond)
}

func TestLiterallyNamedConnectTopicIsMirrored(t *testing.T) {
	t.Parallel()
	source := embedded(t, "__connect-offsets", "__connect-status", "_schemas")
	fill(t, source, "__connect-offsets", sampleRecords()...)
	fill(t, source, "__connect-status", sampleRecords()...)
	r := startRoute(t, source, `route: {topics: {include: [__connect-offsets, "_.*"]}}`)
	r.require(t, exitOK, "caught up", "wait")
	r.require(t, exitOK, "equal: 5 records in 4 partitions of 2 topics", "verify")
}

func TestGlobThatSelectsNothingIsNotCaughtUp(t *testing.T) {
	t.Parallel()
	r := startRoute(t, embedded(t, "X_Y_A", "X_Y_B"), `route: {topics: {include: ["X_Y_*"], discover_interval: 10ms}}`)
	const correction = `"X_Y_.*"`
	r.awaitStatus(t, correction)
	code, body := get(t, r.api+"/readyz")
	require.Equal(t, http.StatusServiceUnavailable, code, body)
	r.require(t, exitFailure, correction, "wait", "--timeout", "300ms")
	r.require(t, exitIncomparable, correction, "verify")
	r.require(t, exitOK, correction, "check")
	_, output := r.run(t, "events", "--type", "pattern_matches_nothing")
	require.Equal(t, 1, strings.Count(output, "pattern_matches_nothing"), output)
}

func TestEntriesThatMatchNothingAreWarningsWhileOthersMatch(t *testing.T) {
	t.Parallel()
	r := startRoute(t, embedded(t, "log1"), `route: {topics: {include: [log1, "nomatch.*"], exclude: [Log1],
  mapping: {log2: other}, overrides: {LOG1: {limits: {records_per_second: 5}}}}}`)
	r.require(t, exitOK, `"Log1"`, "wait")
	for _, entry := range []string{"nomatch.*", "Log1", "log2", "LOG1"} {
		r.require(t, exitFailure, entry, "status")
		for _, name := range []string{"events", "verify", "check"} {
			r.require(t, exitOK, `"`+entry+`"`, name)
		}
	}
}

// A route that has not discovered a topic yet must not look like a route that does not mirror it.
func TestWaitFindsNewTopicsAndLeavesAHealthyRoute(t *testing.T) {
	t.Parallel()
	source := embedded(t, "log1")
	r := startRoute(t, source, `route: {topics: {include: ["log.*"], discover_interval: 1h}}`)
	r.require(t, exitOK, "caught up", "wait")
	r.require(t, exitOK, "healthy", "status")
	require.NoError(t, source.CreateTopic("log2", 1, nil))
	r.require(t, exitOK, `"log1,log2"`, "wait", "--topics", "log.*", "-o", "json")
}

func TestMistypedTopicFailsWaitAndVerify(t *testing.T) {
	t.Parallel()
	r := startRoute(t, embedded(t, "log1", "orders"), `route: {topics: {include: ["log1|odrers"]}}`)
	r.require(t, exitOK, "caught up", "wait", "--topic", "log1")
	r.require(t, exitFailure, `"orders"`, "wait", "--timeout", "300ms")
	r.require(t, exitFailure, `"log1"`, "wait", "--topic", "Log1", "--timeout", "0s")
	r.require(t, exitIncomparable, `"orders"`, "verify")
}

func TestRecordsHeldBackByATransactionAreReported(t *testing.T) {
	t.Parallel()
	source := embedded(t)
	require.NoError(t, source.CreateTopic("orders", 1, nil))
	fill(t, source, "orders", kgo.Record{Value: []byte("before")})
	open, err := kgo.NewClient(kgo.SeedBrokers(source.ListenAddrs()...), kgo.TransactionalID("open"),
		kgo.TransactionTimeout(5*time.Minute), kgo.DefaultProduceTopic("orders"))
	require.NoError(t, err)
	t.Cleanup(open.Close)
	require.NoError(t, open.BeginTransaction())
	require.NoError(t, open.ProduceSync(t.Context(), kgo.StringRecord("open")).FirstErr())
	fill(t, source, "orders", kgo.Record{Value: []byte("held back")})
	r := startRoute(t, source, `route: {topics: {include: [orders]}, transaction_stall_timeout: 50ms}`)

	r.awaitStatus(t, "transaction_stalled")
	r.require(t, exitFailure, "held back", "status")
	code, body := get(t, r.api+"/readyz")
	require.Equal(t, http.StatusServiceUnavailable, code, body)
	_, metrics := get(t, r.api+"/metrics")
	require.Regexp(t, `(?m)^causeway_held_back_records\{.*topic="orders"\} 2$`, metrics)
	require.Regexp(t, `(?m)^causeway_partitions_at_risk\{kind="open_transaction".* 1$`, metrics)
	// The sentence around the count depends on whether the source has responded within the timeout.
	r.require(t, exitFailure, " 2 records", "wait", "--timeout", "300ms")
	r.require(t, exitIncomparable, "2 records of orders-0 held back", "verify", "--timeout", "100ms")
	r.require(t, exitOK, "2 records of orders-0 held back", "check", "--timeout", "10s")

	require.NoError(t, open.EndTransaction(t.Context(), kgo.TryCommit))
	r.require(t, exitOK, "caught up", "wait")
	r.require(t, exitOK, "equal: 3 records", "verify")
}
