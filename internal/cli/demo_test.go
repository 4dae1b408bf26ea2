package cli

import (
	"encoding/json"
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/controller/cutover"
	"github.com/causeway-mirror/causeway/internal/cli/demo"
	"github.com/causeway-mirror/causeway/test/kit/harness"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

func TestDemoReusesItsDirectory(t *testing.T) {
	testkit.NotShort(t)
	t.Parallel()
	dir := t.TempDir()
	var records []int
	for _, rate := range []string{"1000", "10"} {
		code, stdout, stderr := command(t.Context(), words("demo --for 500ms --listen 127.0.0.1:0 --rate "+rate+" --dir "+dir)...)
		require.Equal(t, exitOK, code, stdout+stderr)
		require.Empty(t, stderr)
		require.Contains(t, stdout, "http://127.0.0.1:")
		verdict := regexp.MustCompile(`identical offsets: ([0-9,]+) records`).FindStringSubmatch(stdout)
		require.NotNil(t, verdict, stdout)
		n, err := strconv.Atoi(strings.ReplaceAll(verdict[1], ",", ""))
		require.NoError(t, err)
		records = append(records, n)
	}
	require.GreaterOrEqual(t, records[1], records[0], "the second demo has the records of the first one")
}

// The embedded test clusters track one epoch per producer instead of per partition. An offset reset bumps the epoch of
// one partition, so they would then reject the batches of all other partitions.
func TestEndlessDemoRejectsResetsAndEndsCleanly(t *testing.T) {
	testkit.NotShort(t)
	t.Parallel()
	p := start(t, "demo", "--rate", "10", "--listen", "127.0.0.1:0")
	at := "--api=" + p.api(t)
	exits(t, exitOK, "wait --timeout 2m", at)

	// Each reason is printed once.
	newTranscript(t, at).run(
		"partitions reset --yes --topic orders --partition 0 --to earliest",
		`offsets import --yes 'file:{"v":1,"offsets":[{"topic":"orders","offset":0},{"topic":"orders","partition":1,"offset":0}]}'`,
	)
	exits(t, exitOK, "wait --timeout 2m", at)
	p.end(t)
}

func TestFailoverDemo(t *testing.T) {
	testkit.Integration(t)
	t.Parallel()
	code, stdout, stderr := command(t.Context(), "demo", "--failover", "--for", "1s", "--rate", "500", "--listen", "127.0.0.1:0")
	require.Equal(t, exitOK, code, stdout+stderr)
	require.Contains(t, stdout, "verdict:")
	require.Empty(t, stderr, "log lines interrupt the steps")
}

// visitor uses the requests of the demo's panel, and the command line in place of the web UI.
type visitor struct {
	t   *testing.T
	api harness.API
}

// await returns the first state in which the visitor can take a step, and all applications have a status on a cluster.
// Running applications must also have read new records, because a group repeats or misses records only then.
func (v visitor) await(next demo.Step, status, cluster string) (state demo.State) {
	v.t.Helper()
	var first []demo.ApplicationState
	testkit.Await(v.t, func() error {
		state = demo.State{}
		if err := v.api.Get("/demo/state").Decode(&state); err != nil {
			return err
		}
		elsewhere := func(a demo.ApplicationState) bool { return a.Status != status || a.Cluster != cluster }
		if state.Next != next || state.Waiting != "" || slices.ContainsFunc(state.Applications, elsewhere) {
			return fmt.Errorf("not %s on %s before the step %s: %+v", status, cluster, next, state)
		}
		if first == nil {
			first = state.Applications
		}
		for i, a := range state.Applications {
			if status == "running" && a.Read < first[i].Read+20 {
				return fmt.Errorf("group %s reads no new records", a.Group)
			}
		}
		return nil
	})
	return state
}

func (v visitor) cutOver(line string) (plan cutover.Plan) {
	v.t.Helper()
	code, stdout, stderr := command(v.t.Context(), words(line+" --yes -o json --api "+v.api.URL)...)
	require.Equal(v.t, exitOK, code, stdout+stderr)
	require.NoError(v.t, json.Unmarshal([]byte(stdout), &plan))
	return plan
}

// requireIdenticalOffsets waits for a sample of a record that is newer than a state.
func (v visitor) requireIdenticalOffsets(after demo.State) {
	v.t.Helper()
	var state demo.State
	testkit.AwaitTrue(v.t, func() bool {
		state = demo.State{}
		require.NoError(v.t, v.api.Get("/demo/state").Decode(&state))
		sample := state.Sample
		return sample != nil && len(sample.Offsets) == 2 && (after.Sample == nil || sample.Number > after.Sample.Number)
	}, "no new record is on both clusters")
	require.Equal(v.t, state.Sample.Offsets["sjc1"], state.Sample.Offsets["dca1"])
	require.Greater(v.t, state.Sample.Offsets["dca1"], int64(state.Sample.Number/3), "the transactions have left no holes")
}

// failOver takes the first two steps, and returns the effect of the failover.
func (v visitor) failOver() demo.Result {
	v.t.Helper()
	v.api.Require(http.StatusOK, http.MethodPost, "/demo/stop", "")
	v.await(demo.StepFailover, "stalled", "sjc1")
	v.cutOver("failover --to dca1")
	results := v.await(demo.StepStart, "running", "dca1").Results
	require.Len(v.t, results, 2, "a round shows only its own steps")
	require.Zero(v.t, results[demo.StepFailover].Missed)
	return results[demo.StepFailover]
}

func TestDemoStory(t *testing.T) {
	testkit.Integration(t)
	t.Parallel()
	p := start(t, "demo", "--listen", "127.0.0.1:0")
	v := visitor{t: t, api: harness.NewAPI(t, p.api(t))}
	v.requireIdenticalOffsets(v.await(demo.StepStop, "running", "sjc1"))

	for range testkit.Size(1, 3) {
		failover := v.failOver()
		require.Positive(t, failover.Stranded)

		v.api.Require(http.StatusOK, http.MethodPost, "/demo/start", "")
		v.await(demo.StepFailback, "running", "dca1")
		exits(t, exitFailure, "failback --yes --api", v.api.URL)
		var deleted int
		for _, unique := range v.cutOver("failback --accept stranded_records,topic_rebuilt").UniqueRecords {
			deleted += int(unique.Records)
		}
		// sjc1 can also have a last batch that no client has seen.
		require.GreaterOrEqual(t, deleted, failover.Stranded)
		require.Less(t, deleted, 2*failover.Stranded)

		v.await(demo.StepReturn, "running", "dca1")
		v.cutOver("promote --reverse --to sjc1")
		state := v.await(demo.StepStop, "running", "sjc1")
		for _, step := range []demo.Step{demo.StepStart, demo.StepFailback, demo.StepReturn} {
			result := state.Results[step]
			require.Positive(t, result.Written, step)
			require.Equal(t, demo.Counts{Written: result.Written, Read: result.Read}, result.Counts, step)
		}
		v.requireIdenticalOffsets(state)
	}

	v.failOver()
	p.end(t) // while sjc1 is stopped
}

func TestDemoRejectsRequestsOfOtherSites(t *testing.T) {
	testkit.NotShort(t)
	t.Parallel()
	p := start(t, "demo", "--rate", "10", "--listen", "127.0.0.1:0")
	api := harness.NewAPI(t, p.api(t))
	policy := api.Await(http.MethodGet, "/ui/", "").Header.Get("Content-Security-Policy")
	require.Contains(t, policy, "frame-ancestors 'none'")
	require.Equal(t, policy, api.Get("/demo/").Header.Get("Content-Security-Policy"))

	api.Header.Set("Sec-Fetch-Site", "cross-site")
	api.Require(http.StatusForbidden, http.MethodPost, "/demo/stop", "")
	p.end(t)
}
