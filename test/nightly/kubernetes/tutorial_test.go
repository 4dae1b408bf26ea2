//go:build linux

package kubernetes_test

import (
	"context"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/test/kit/harness"
	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// The titles of the dashboard's first panels.
const (
	healthPanel    = "Verdict"
	readinessPanel = "Failover readiness"
	lagPanel       = "Lag"
)

// No command of the page is retried, so each must work directly after the previous one.
func TestTutorialOnRealPods(t *testing.T) {
	testkit.NotShort(t)
	onNode(t, func() {
		source, target := startSecureCluster(t, "SASL_SSL"), startSecureCluster(t, "SSL")
		source.CreateTopic(t, "orders", 6, nil)
		app := &application{t: t}
		app.produce(source, 600)
		app.consume(source, 250)
		r := newRelease(t, "kafka", "")
		run(t, "ctr", "--namespace=k8s.io", "images", "tag", "docker.io/library/causeway:"+imageTag, "registry.example.com/causeway:0.1.0")
		page := openTutorial(t,
			"sjc1-kafka-bootstrap:9093", source.Secure().Bootstrap[0], "dca1-kafka-bootstrap:9093", target.Secure().Bootstrap[0])

		page.step("secrets")
		r.reconcileStrimzi("sjc1", source)
		r.reconcileStrimzi("dca1", target)
		page.step("install")
		r.startPrometheus()
		start(t, strings.Fields(page.next("forward"))...)
		eventuallyRuns(t, "curl", "--fail", "localhost:8080/healthz")
		page.step("assign")
		require.Equal(t, kafkatest.Diff{Records: 600}, kafkatest.Compare(t, source.Bootstrap(), target.Bootstrap(), "orders", ""))
		r.awaitBusyWorkers("mirror-causeway-controller-0", 2)

		panels := r.dashboard()
		require.Contains(t, page.Text, "**"+panels.Title+"**")
		protected := map[string]string{healthPanel: "1", readinessPanel: "1", lagPanel: "0"}
		page.step("pause")
		app.produce(source, 120)
		panels.await(t, map[string]string{lagPanel: "120"})
		page.step("resume")
		page.step("readiness")
		panels.await(t, protected)

		require.NoError(t, source.Broker(0).Kill())
		page.step("failover")
		app.produce(target, 300)
		app.consume(target, 720+300-250)
		panels.await(t, map[string]string{healthPanel: "0"})

		require.NoError(t, source.Broker(0).Start(t.Context()))
		// For the mirror, these records are the same as records that the source accepted just before its failure.
		const stranded = 12
		kafkatest.Load(t, source.Bootstrap(), kafkatest.LoadOptions{Topic: "orders", First: firstStranded, Records: stranded})
		page.step("failback-plan")
		page.step("failback")
		require.Equal(t, strconv.Itoa(stranded), run(t, "grep", "--count", "orders", filepath.Join(page.Dir, "stranded.jsonl")))
		app.produce(target, 60)
		page.step("return")
		app.produce(source, 60)
		app.consume(source, 60+60)
		page.step("verify")
		panels.await(t, protected)

		app.requireEachRecordOnce(app.consumed)
		app.requireEachRecordOnce(slices.Concat(kafkatest.Records(t, target.Bootstrap(), "orders")...))
		diff := kafkatest.Compare(t, source.Bootstrap(), target.Bootstrap(), "orders", "")
		require.Equal(t, kafkatest.Diff{Records: int64(app.produced + stranded), Lost: stranded, First: diff.First}, diff)
		page.step("uninstall")
		require.Empty(t, page.remaining(), "every tagged block must run")
	})
}

var expectedOutput = regexp.MustCompile(`(?m)^# (.*)$`)

// tutorial runs the code blocks of docs/tutorials/kubernetes.md in their order.
type tutorial struct {
	*harness.Document

	t     *testing.T
	began time.Time
}

// openTutorial creates a directory with the page's files, the chart and the programs.
func openTutorial(t *testing.T, replacements ...string) *tutorial {
	t.Helper()
	p := &tutorial{Document: harness.OpenDocument(t, "docs/tutorials/kubernetes.md", replacements...), t: t, began: time.Now()}
	p.Timeout = slowTimeout
	p.WriteFile("exports", "")
	charts, err := filepath.Abs(filepath.Join(root, "charts"))
	require.NoError(t, err)
	require.NoError(t, os.Symlink(charts, filepath.Join(p.Dir, "charts")))
	return p
}

// remaining returns the tags of the blocks that have not run yet.
func (p *tutorial) remaining() []string {
	return slices.DeleteFunc(p.Unused(), func(tag string) bool { return tag == "" })
}

// next returns the commands of the next block, which must have the given tag.
func (p *tutorial) next(tag string) string {
	p.t.Helper()
	require.Zero(p.t, slices.Index(p.remaining(), tag), "%s must be the first of %v", tag, p.remaining())
	return strings.Join(p.Scripts(tag), "")
}

// step runs the next block in a shell that has the exported variables of the earlier blocks. Every command must succeed,
// and the output must contain the text of every comment.
func (p *tutorial) step(tag string) {
	p.t.Helper()
	commands, began := p.next(tag), time.Now()
	out := p.Try("exec 2>&1; . ./exports\n" + commands + "export -p >exports").OK(p.t)
	p.t.Logf("step %s took %s (%s since the first step):\n%s",
		tag, time.Since(began).Round(100*time.Millisecond), time.Since(p.began).Round(time.Second), out)
	for _, comment := range expectedOutput.FindAllStringSubmatch(commands, -1) {
		require.Contains(p.t, out, comment[1])
	}
}

// firstStranded is higher than the number of any record of the application.
const firstStranded = 1_000_000

// application is the reader's producer and consumer group. It uses none of Causeway's code.
type application struct {
	t        *testing.T
	produced int
	consumed []*kgo.Record
}

func (a *application) produce(c *kafkatest.Cluster, records int) {
	a.t.Helper()
	kafkatest.Load(a.t, c.Bootstrap(), kafkatest.LoadOptions{Topic: "orders", First: a.produced, Records: records})
	a.produced += records
}

// consume joins the group, reads and commits a number of records, and leaves the group.
func (a *application) consume(c *kafkatest.Cluster, records int) {
	a.t.Helper()
	ctx, cancel := context.WithTimeout(a.t.Context(), waitTimeout)
	defer cancel()
	// The commits have no metadata, like those of the Java consumer. franz-go would add its member ID.
	ctx = kgo.PreCommitFnContext(ctx, func(request *kmsg.OffsetCommitRequest) error {
		for i := range request.Topics[0].Partitions {
			request.Topics[0].Partitions[i].Metadata = nil
		}
		return nil
	})
	client := c.Client(a.t, kgo.ConsumerGroup("billing"), kgo.ConsumeTopics("orders"), kgo.DisableAutoCommit())
	for records > 0 {
		fetches := client.PollRecords(ctx, records)
		require.NoError(a.t, fetches.Err())
		require.NoError(a.t, client.CommitRecords(ctx, fetches.Records()...))
		a.consumed = append(a.consumed, fetches.Records()...)
		records -= fetches.NumRecords()
	}
	require.NoError(a.t, client.LeaveGroupContext(ctx))
}

// requireEachRecordOnce requires that records are exactly the produced records, in order within each partition.
func (a *application) requireEachRecordOnce(records []*kgo.Record) {
	a.t.Helper()
	require.Len(a.t, records, a.produced)
	next := map[int32]int{}
	for _, r := range records {
		number, err := strconv.Atoi(string(r.Value[:12]))
		require.NoError(a.t, err)
		require.GreaterOrEqual(a.t, number, next[r.Partition], "a repeated or reordered record in partition %d", r.Partition)
		require.Less(a.t, number, a.produced, "a stranded record")
		next[r.Partition] = number + 1
	}
}
