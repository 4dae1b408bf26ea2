package upgrade_test

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/causeway-mirror/causeway/test/kafkad"
	"github.com/causeway-mirror/causeway/test/kafkatest"
	"github.com/causeway-mirror/causeway/test/testkit"
)

const (
	timeout    = 2 * time.Minute
	poll       = 100 * time.Millisecond
	partitions = 2 // number of partitions of every topic
)

// Each topic is named after its state at the time of the upgrade, such as paused or removed.
const (
	live    = "live" // receives records during the upgrade
	paused  = "paused"
	partial = "partial" // partition 1 is paused
	limited = "slow"
	later   = "later"   // created while no process runs
	removed = "removed" // cluster mode only; the old standalone mode could not remove topics
	manual  = "manual"  // cluster mode only; added by hand and not matched by route.topics.include
)

func TestUpgradeResumesWithoutDuplicates(t *testing.T) {
	testkit.Integration(t)
	kafkatest.Require(t)
	old := oldPrograms(t)
	// The scenarios mostly wait, so all of them run at once. t.Parallel would run only one per CPU.
	var scenarios sync.WaitGroup
	defer scenarios.Wait()
	for _, mode := range []string{"standalone", "cluster"} {
		for name, stop := range map[string]func(*kafkatest.Program) error{
			"sigterm": (*kafkatest.Program).Stop, "sigkill": (*kafkatest.Program).Kill,
		} {
			scenarios.Go(func() {
				t.Run(mode+"-"+name, func(t *testing.T) { upgrade(t, newDeployment(t, mode == "cluster"), old, stop) })
			})
		}
	}
}

func upgrade(t *testing.T, d *deployment, old string, stop func(*kafkatest.Program) error) {
	t.Helper()
	topics := []string{live, paused, partial, limited}
	if d.cluster {
		topics = append(topics, removed, manual)
	}
	for _, topic := range topics {
		d.kafka.CreateTopic(t, d.name(topic), partitions, nil)
	}
	d.produce(t, 100, topics...)

	d.start(t, old)
	if d.cluster {
		d.cli(t, "topics", "add", d.name(manual))
	}
	d.awaitCopied(t, topics...)
	d.cli(t, "topics", "limit", d.name(limited), "--records-per-second", "1")
	d.cli(t, "topics", "pause", d.name(paused))
	d.cli(t, "partitions", "pause", "--topic", d.name(partial), "--partition", "1")
	if d.cluster {
		d.cli(t, "topics", "remove", d.name(removed))
	}
	d.awaitPaused(t)

	// The old processes stop under load. After SIGKILL the target has records that no checkpoint covers.
	stopLoad := d.startLoad(t, live)
	before := d.copied(t, live)
	d.await(t, "the load to reach the target", func() bool { return d.copied(t, live)[0] > before[0]+100 })
	for _, p := range d.running {
		require.True(t, p.Running(), "%s exited", p.Name)
		require.NoError(t, stop(p))
	}
	d.kafka.CreateTopic(t, d.name(later), partitions, nil)
	topics = append(topics, later)
	d.produce(t, 1000, topics[1:]...)

	d.start(t, currentPrograms)
	before = d.copied(t, live)
	d.await(t, "the current programs to resume", func() bool { return d.copied(t, live)[0] > before[0] })
	stopLoad()
	// Topic discovery has run by now. If it wrongly added the removed topic again, the topic would be listed.
	d.awaitCopied(t, live, later)
	requireAdminState(t, d)

	// The partitions that were paused or rate-limited must also resume from their checkpoints.
	d.cli(t, "topics", "limit", d.name(limited), "--records-per-second", "0")
	d.cli(t, "topics", "resume", d.name(paused))
	d.cli(t, "partitions", "resume", "--topic", d.name(partial), "--partition", "1")
	if d.cluster {
		d.cli(t, "topics", "add", d.name(removed))
	}
	d.awaitCopied(t, topics...)
	for _, topic := range topics {
		diff := kafkatest.Compare(t, d.kafka.Bootstrap(), d.kafka.Bootstrap(), d.name(topic), d.name(topic)+".copy")
		require.True(t, diff.Equal(), "%s: %s", topic, diff)
		require.Positive(t, diff.Records, topic)
	}
}

// requireAdminState checks that the admin commands sent to the old release are still in effect. Each partition had 50
// records when the commands were sent, and has 550 now.
func requireAdminState(t *testing.T, d *deployment) {
	t.Helper()
	if d.cluster {
		d.awaitCopied(t, manual)
	}
	d.awaitPaused(t)
	// A rate limit does not delay the first fetch, so only later records show its effect.
	d.await(t, "the first fetch", func() bool { return slices.Max(d.copied(t, limited)) > 50 })
	d.produce(t, 1000, limited, partial)
	d.await(t, "the limit to hold records back", func() bool {
		return slices.ContainsFunc(d.partitions(t, limited), func(p partition) bool { return strings.Contains(p.Reason, "limit") })
	})
	d.await(t, "the partition that is not paused", func() bool { return d.copied(t, partial)[0] >= 1050 })
	require.Equal(t, []int64{1050, 50}, d.copied(t, partial))
	require.Equal(t, []int64{50, 50}, d.copied(t, paused))
	require.Less(t, slices.Min(d.copied(t, limited)), int64(1050))
	if d.cluster {
		require.Equal(t, []int64{50, 50}, d.copied(t, removed))
		require.Empty(t, d.partitions(t, removed))
	}
}

// deployment is a standalone process, or a controller with two workers. Its configuration files and its state stay the
// same when the programs are replaced.
type deployment struct {
	cluster  bool
	kafka    *kafkatest.Cluster
	admin    *kadm.Client
	prefix   string
	api      string
	route    string              // the route that partitions reads; empty if there is only one
	commands map[string][]string // by the process's directory
	programs string              // the directory of the running programs
	running  []*kafkatest.Program
	records  int // the number of the next record that produce writes
}

func newDeployment(t *testing.T, cluster bool) *deployment {
	t.Helper()
	d := &deployment{
		cluster: cluster, kafka: kafkatest.Shared(t, kafkatest.Kafka3), prefix: kafkatest.Name(t, ""), commands: map[string][]string{},
	}
	client, err := kgo.NewClient(kgo.SeedBrokers(d.kafka.Bootstrap()...), kgo.MetadataMinAge(poll))
	require.NoError(t, err)
	t.Cleanup(client.Close)
	d.admin = kadm.NewClient(client)
	ports, err := kafkad.FreePorts(3)
	require.NoError(t, err)
	d.api = fmt.Sprintf("http://127.0.0.1:%d", ports[0])
	route := fmt.Sprintf(`route:
  source: {name: src, bootstrap: [%[1]s]}
  target: {name: dst, bootstrap: [%[1]s]}
  topics: {include: ["%[2]s(live|paused|partial|slow|later|removed)"], rename: "{topic}.copy"}
`, d.kafka.Bootstrap()[0], d.prefix)
	add := func(config string, command ...string) {
		dir := t.TempDir()
		config += fmt.Sprintf("server: {listen: \"127.0.0.1:%d\"}\n", ports[len(d.commands)])
		require.NoError(t, os.WriteFile(filepath.Join(dir, "causeway.yaml"), []byte(route+config), 0o600))
		d.commands[dir] = append(command, "--config", "causeway.yaml")
	}
	if !cluster {
		add("", "causeway", "standalone", "--state", "state")
		return d
	}
	shared := fmt.Sprintf("coordination: {zookeeper: %q, cluster: %[2]s, session_timeout: 4s}\noffsets: {group: %[2]s}\n",
		kafkatest.SharedZooKeeper(t).Addr(), d.name("cluster"))
	add(shared+"controller: {id: c1}\n", "controller")
	add(shared+"worker: {id: w1}\n", "worker")
	add(shared+"worker: {id: w2}\n", "worker")
	return d
}

func (d *deployment) name(topic string) string { return d.prefix + topic }

// start runs the binaries in the given directory. They are killed when the test ends.
func (d *deployment) start(t *testing.T, programs string) {
	t.Helper()
	d.programs, d.running = programs, nil
	for dir, command := range d.commands {
		p := kafkatest.NewProgram(command[0], dir, append([]string{filepath.Join(programs, command[0])}, command[1:]...)...)
		require.NoError(t, p.Start())
		d.running = append(d.running, p)
		t.Cleanup(func() {
			require.NoError(t, p.Kill())
			if t.Failed() && programs == d.programs { // Both releases append to the same log.
				t.Log(p.Name, p.Log())
			}
		})
	}
}

// await polls a condition in the test's goroutine, so the condition function may use require.
func (d *deployment) await(t *testing.T, what string, done func() bool) {
	t.Helper()
	ticker := time.NewTicker(poll)
	defer ticker.Stop()
	for deadline := time.Now().Add(timeout); !done(); <-ticker.C {
		require.True(t, time.Now().Before(deadline), "timed out waiting for %s", what)
		for _, p := range d.running {
			require.True(t, p.Running(), "%s exited", p.Name)
		}
	}
}

// cli runs an admin command with the CLI of the running release. It waits for the API first.
func (d *deployment) cli(t *testing.T, args ...string) {
	t.Helper()
	d.await(t, "the API", func() bool { return len(d.partitions(t, live)) > 0 })
	cmd := exec.CommandContext(t.Context(), filepath.Join(d.programs, "causeway"), append(args, "--api", d.api)...)
	out, err := cmd.CombinedOutput()
	require.NoError(t, err, "%v: %s", args, out)
}

type partition struct {
	State  string `json:"state"`
	Reason string `json:"reason"`
}

// partitions lists a topic's partitions. The list is empty if the API does not respond or does not know the topic.
func (d *deployment) partitions(t *testing.T, topic string) []partition {
	t.Helper()
	request, err := http.NewRequestWithContext(t.Context(), http.MethodGet, d.api+"/api/v1/topics/"+d.name(topic)+"?route="+d.route, http.NoBody)
	require.NoError(t, err)
	request.Close = true
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return nil
	}
	defer response.Body.Close()
	var body struct {
		Partitions []partition `json:"partitions"`
	}
	require.NoError(t, json.NewDecoder(response.Body).Decode(&body))
	return body.Partitions
}

func (d *deployment) awaitPaused(t *testing.T) {
	t.Helper()
	d.await(t, "the paused partitions", func() bool {
		all := append(d.partitions(t, paused), d.partitions(t, partial)...)
		isPaused := func(i int) bool { return all[i].State == "paused" }
		return len(all) == 2*partitions && isPaused(0) && isPaused(1) && !isPaused(2) && isPaused(3)
	})
}

// produce appends records to each topic, half of them to each partition.
func (d *deployment) produce(t *testing.T, records int, topics ...string) {
	t.Helper()
	for _, topic := range topics {
		kafkatest.Load(t, d.kafka.Bootstrap(), kafkatest.LoadOptions{Topic: d.name(topic), First: d.records, Records: records})
	}
	d.records += records
}

// startLoad produces until stop is called. stop returns when every record is acknowledged.
func (d *deployment) startLoad(t *testing.T, topic string) (stop func()) {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	var producer sync.WaitGroup
	options := kafkatest.LoadOptions{Topic: d.name(topic), First: d.records, Records: 500, Rate: 1000, Linger: 20 * time.Millisecond}
	producer.Go(func() {
		for ; ctx.Err() == nil; options.First += options.Records {
			if _, err := kafkatest.Generate(context.WithoutCancel(ctx), d.kafka.Bootstrap(), options); err != nil {
				t.Error(err)
				return
			}
		}
	})
	stop = func() {
		cancel()
		producer.Wait()
	}
	t.Cleanup(stop)
	return stop
}

// endOffsets returns the log end offset of each partition, or 0 while the broker cannot list it.
func (d *deployment) endOffsets(t *testing.T, name string) []int64 {
	t.Helper()
	listed, _ := d.admin.ListEndOffsets(t.Context(), name) // The topic may not exist yet.
	ends := make([]int64, partitions)
	for p := range ends {
		if offset, ok := listed.Lookup(name, int32(p)); ok && offset.Err == nil {
			ends[p] = offset.Offset
		}
	}
	return ends
}

// copied returns the number of records in each partition of the target topic.
func (d *deployment) copied(t *testing.T, topic string) []int64 {
	t.Helper()
	return d.endOffsets(t, d.name(topic)+".copy")
}

// awaitCopied waits until the target has at least as many records as the source. It does not detect duplicates;
// kafkatest.Compare does.
func (d *deployment) awaitCopied(t *testing.T, topics ...string) {
	t.Helper()
	for _, topic := range topics {
		d.await(t, "the copy of "+topic, func() bool {
			source, target := d.endOffsets(t, d.name(topic)), d.copied(t, topic)
			return slices.Min(source) > 0 && target[0] >= source[0] && target[1] >= source[1]
		})
	}
}
