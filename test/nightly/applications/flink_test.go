package applications

import (
	_ "embed"
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/causeway-mirror/causeway/test/kit/harness"
	"github.com/causeway-mirror/causeway/test/kit/javaclient"
	"github.com/causeway-mirror/causeway/test/kit/kafkad"
	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// The guide names these versions.
const (
	flinkVersion          = "2.2.1"
	flinkConnectorVersion = "5.0.0-2.2"
	flinkLibsName         = "flink-libs-" + flinkVersion + "-" + flinkConnectorVersion
)

//go:embed flink.xml
var flinkPom []byte

//go:embed java/FlinkJob.java
var flinkSource []byte

// flinkClassPath downloads Flink and compiles the job, unless both are cached. `make kafka` does not download Flink,
// because only `make test-long` needs it.
func flinkClassPath(t *testing.T) string {
	t.Helper()
	if err := kafkatest.MissingJars(flinkLibsName); err != nil {
		t.Skipf("no Flink libraries: %v", err)
	}
	libs, err := kafkatest.Cached(flinkLibsName, func(dir string) error {
		return kafkatest.FetchJars(dir, flinkPom, "-Dflink="+flinkVersion, "-Dconnector="+flinkConnectorVersion)
	})
	require.NoError(t, err)
	classes, err := javaclient.Compile(libs, "FlinkJob", flinkSource)
	require.NoError(t, err)
	return classes + string(os.PathListSeparator) + libs
}

// flinkJob is one run of java/FlinkJob.java, in its own JVM.
type flinkJob struct {
	*kafkad.Process

	rest harness.API // Flink's REST API
}

// startFlink starts the job on a cluster. Each option is KEY=VALUE.
func (s *site) startFlink(t *testing.T, on cluster, options ...string) flinkJob {
	t.Helper()
	address := harness.FreeAddress(t)
	host, port, err := net.SplitHostPort(address)
	require.NoError(t, err)
	options = append(options,
		"job.name="+s.name, "job.bootstrap="+on.address, "rest.bind-address="+host, "rest.port="+port,
		"restart-strategy.type=none",
		// The test requests each checkpoint, so that it knows which records are in the transaction of the savepoint.
		"execution.checkpointing.interval=1h", "execution.checkpointing.min-pause=1h",
	)

	java, err := kafkatest.JDK("java")
	require.NoError(t, err)
	install := kafkad.Install{Java: java, Libs: flinkClassPath(t), LogLevel: os.Getenv("CAUSEWAY_KAFKA_LOG"), ShortLived: true}
	dir := t.TempDir()
	args, err := install.Command(dir, "256m", "FlinkJob", options...)
	require.NoError(t, err)

	job := flinkJob{Process: &kafkad.Process{Name: "flink", Dir: dir, Args: args}, rest: harness.NewAPI(t, address)}
	require.NoError(t, job.Launch())
	t.Cleanup(func() { require.NoError(t, job.Kill()) })
	testkit.KeepLog(t, "flink-"+port, job.Log)
	return job
}

// awaitUncommitted waits until the job has written the output for an input number to its open transaction.
func (j flinkJob) awaitUncommitted(t *testing.T, on cluster, topic string, number int) {
	t.Helper()
	consumer := on.Connect(kgo.ConsumeTopics(topic))
	defer consumer.Close()
	isWanted := func(r *kgo.Record) bool { return strings.HasPrefix(string(r.Value), fmt.Sprint(number, " ")) }
	testkit.AwaitTrue(t, func() bool {
		require.True(t, j.Running(), "the job has exited")
		return slices.ContainsFunc(consumer.PollFetches(nil).Records(), isWanted) //nolint:staticcheck // nil means not to block
	}, "waiting for the output for %d", number)
}

func (j flinkJob) awaitExit(t *testing.T) (code int) {
	t.Helper()
	testkit.AwaitTrue(t, func() bool { return !j.Running() }, "waiting for the job to exit")
	return j.ExitCode()
}

// request sends a request for the job to Flink, which completes it asynchronously.
func (j flinkJob) request(t *testing.T, action, body string) {
	t.Helper()
	var list struct{ Jobs []struct{ ID string } }
	decode(t, j.rest.Await(http.MethodGet, "/jobs", "").Body, &list)
	require.Len(t, list.Jobs, 1)
	require.NoError(t, j.rest.Send(http.MethodPost, "/jobs/"+list.Jobs[0].ID+"/"+action, body).Err())
}

// stopWithSavepoint sends the same request as `flink stop`, and returns the path of the savepoint.
func (j flinkJob) stopWithSavepoint(t *testing.T) string {
	t.Helper()
	dir := t.TempDir()
	j.request(t, "stop", fmt.Sprintf(`{"targetDirectory": %q, "drain": false}`, dir))
	require.Zero(t, j.awaitExit(t))

	savepoints, err := filepath.Glob(filepath.Join(dir, "savepoint-*"))
	require.NoError(t, err)
	require.Len(t, savepoints, 1)
	return savepoints[0]
}

// runningSums returns the exact output of the job for the numbers from first up to, but not including, end.
func runningSums(first, end int) (output []string) {
	var sums [10]int
	for n := first; n < end; n++ {
		sums[n%10] += n
		output = append(output, fmt.Sprint(n, sums[n%10]))
	}
	return output
}

func TestFlinkRestoresSavepointAfterPromote(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	s := newSite(t)
	input := s.name + "-input"
	output := s.name + "-output"
	s.sjc1.CreateTopic(t, input, 1, nil)
	s.sjc1.CreateTopic(t, output, 1, nil)
	produce := func(first, end int) {
		s.sjc1.Begin(input, numbers(1000, 1005)...)(kgo.TryAbort)
		s.sjc1.Begin(input, numbers(first, end)...)(kgo.TryCommit)
	}

	// The deleted records, the aborted records and the transaction markers would each shift the offsets of the copy.
	s.sjc1.Produce(input, numbers(0, 20)...)
	s.sjc1.DeleteRecords(t, input, 10)
	produce(20, 50)
	s.startMirror(outputsRoute + preserveOffsets)
	job := s.startFlink(t, s.sjc1, "job.sink-uid=sink")
	job.awaitUncommitted(t, s.sjc1, output, 49)
	job.request(t, "checkpoints", "{}") // commits the output, and the offset of the group
	s.sjc1.AwaitValues(output, runningSums(10, 50))
	s.awaitMirrored(t)

	produce(50, 100)
	job.awaitUncommitted(t, s.sjc1, output, 99)
	require.Equal(t, runningSums(10, 50), s.sjc1.Values(output))
	require.Contains(t, s.guide.Try("causeway promote --to dca1 --dry-run --details").Stdout, "open_transaction")
	savepoint := job.stopWithSavepoint(t)
	s.sjc1.AwaitValues(output, runningSums(10, 100)) // the stop has committed the transaction

	produce(100, 150) // unread at the savepoint
	require.NotContains(t, s.promote(), "offsets_differ")
	s.dca1.Produce(input, numbers(150, 200)...)

	// A restored sink commits the savepoint's transaction again, with a producer ID that only sjc1 knows.
	restore := "execution.state-recovery.path=" + savepoint
	job = s.startFlink(t, s.dca1, restore, "job.sink-uid=sink")
	require.NotZero(t, job.awaitExit(t))
	require.Contains(t, job.Log(), "InvalidPidMappingException")

	// With a new uid, the sink starts without state, as the guide says.
	job = s.startFlink(t, s.dca1, restore, "job.sink-uid=sink-dca1", "execution.state-recovery.ignore-unclaimed-state=true")
	job.awaitUncommitted(t, s.dca1, output, 199)
	job.stopWithSavepoint(t)
	s.dca1.AwaitMarkers(t, output)
	require.Equal(t, runningSums(10, 200), s.dca1.Values(output))
	s.requireNoErrorEvents(t)
}
