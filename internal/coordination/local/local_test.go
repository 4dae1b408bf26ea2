package local_test

import (
	"context"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/control"
	"github.com/causeway-mirror/causeway/internal/coordination"
	"github.com/causeway-mirror/causeway/internal/coordination/local"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/test/coordinationtest"
)

func open(t *testing.T, dir string) *local.Backend {
	t.Helper()
	b, err := local.Open(dir)
	require.NoError(t, err)
	return b
}

// lead elects a controller that stays the leader until the test ends, and returns its Cluster.
func lead(t *testing.T, b *local.Backend) coordination.Cluster {
	t.Helper()
	elected := make(chan coordination.Cluster)
	var campaign sync.WaitGroup
	t.Cleanup(campaign.Wait)
	campaign.Go(func() {
		_ = b.Coordinator("c1", "").Campaign(t.Context(), func(ctx context.Context, c coordination.Cluster) error {
			elected <- c
			<-ctx.Done()
			return nil
		})
	})
	return <-elected
}

// discovered returns a topic whose partitions are all assigned to w1.
func discovered(name string, partitions int32) coordination.Topic {
	topic := coordination.Topic{Name: name, Partitions: partitions, Assigned: coordination.Assignment{}, Origin: coordination.OriginDiscovered}
	for p := range partitions {
		topic.Assigned[p] = map[string]string{"w1": coordination.Online}
	}
	return topic
}

func TestConformance(t *testing.T) {
	t.Parallel()
	coordinationtest.Run(t, func(t *testing.T) func() coordinationtest.Backend {
		t.Helper()
		dir := t.TempDir()
		return func() coordinationtest.Backend { return open(t, dir) }
	})
}

func TestPartitionPausedByAnOlderReleaseStaysPausedAndCanBeResumed(t *testing.T) {
	t.Parallel()
	dir, ctx := t.TempDir(), t.Context()
	path := filepath.Join(dir, "settings.json")
	const stored = `{"v":1,"topics":{"orders":{"paused":true,"limits":{"records_per_second":0,"bytes_per_second":1000},"partitions":{
		"0":{"paused":false,"limits":{"records_per_second":0.5,"bytes_per_second":0}},
		"1":{"paused":true,"limits":{"records_per_second":0,"bytes_per_second":0}}}}}}`
	require.NoError(t, os.WriteFile(path, []byte(stored), 0o600))
	c := lead(t, open(t, dir))
	require.NoError(t, c.Create(ctx, discovered("orders", 2)))
	require.Equal(t, control.Topic{
		Settings:   control.Settings{Paused: true, Limits: control.Limits{BytesPerSecond: 1000}},
		Partitions: map[int32]control.Settings{0: {Limits: control.Limits{RecordsPerSecond: 0.5}}, 1: {Paused: true}},
	}, c.State().Settings["orders"])
	require.NoError(t, c.Configure(ctx, "orders", func(s *control.Topic) { s.Pause(1, false) }))

	set := func(state string) string {
		topic := c.State().Topics["orders"].Clone()
		topic.Assigned[1]["w1"] = state
		require.NoError(t, c.Write(ctx, []coordination.Topic{topic}))
		require.Equal(t, state, c.State().Topics["orders"].Assigned[1]["w1"])
		text, err := os.ReadFile(path)
		require.NoError(t, err)
		return string(text)
	}
	require.NotContains(t, set(coordination.Online), `"1"`)
	require.JSONEq(t, stored, set(coordination.Offline), "an older release must find the partition paused")
}

func TestDiscoveryAndAnUnusedRouteLeaveNoFiles(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	b := open(t, dir)
	require.NoError(t, lead(t, b).Create(t.Context(), discovered("orders", 1)))
	require.NoError(t, b.UpdateRoute(t.Context(), func(r *coordination.Route) error { r.Rename = "typo.{topic}"; return nil }))
	files, err := os.ReadDir(dir)
	require.NoError(t, err)
	require.Empty(t, files)
}

// Restoring a backup adds a removed topic again but leaves it excluded from discovery. Such a topic must be stored,
// because discovery does not find it after a restart.
func TestMirroredTopicThatIsExcludedFromDiscoverySurvivesARestart(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	c := lead(t, open(t, dir))
	require.NoError(t, c.Exclude(t.Context(), true, "orders"))
	require.NoError(t, c.Create(t.Context(), discovered("orders", 1), discovered("clicks", 1)))
	require.Equal(t, []string{"orders"}, lead(t, open(t, dir)).State().TopicNames())
}

func TestUnreadableFileStopsTheStart(t *testing.T) {
	t.Parallel()
	for _, file := range []struct{ name, text string }{
		{"settings.json", `{"v":1,"topics":{"orders":{"paused":tr`},
		{"settings.json", ``},
		{"settings.json", `{"v":2,"topics":{}}`},
		{"settings.json", `{"v":1,"topics":{"orders":{"stopped":true}}}`},
		{"settings.json", `{"v":1,"topics":{"orders":{"limits":{"records_per_second":-1}}}}`},
		{"settings.json", `{"v":1,"topics":{"orders":{"limits":{"records_per_second":"1"}}}}`},
		{"settings.json", `{"v":1,"topics":{"orders":{"partitions":{"-4":{"paused":true}}}}}`},
		{"settings.json", `{"v":1,"topics":{"orders":{"partitions":{"0":{"limits":{"bytes":1}}}}}}`},
		{"settings.json", `{"v":1,"topics":{"orders":{"partitions":{"zero":{"paused":true}}}}}`},
		{"coordination.json", `{"v":2}`},
		{"coordination.json", `{"v":1,"topics":{"orders":{"partitions":2000000000}}}`},
		{"coordination.json", `{"v":1,"commands":{"orders":{"0":{"command":"explode"}}}}`},
		{"route.json", `{"v":1,"route":{"source":"a"}}`},
	} {
		path := filepath.Join(t.TempDir(), file.name)
		require.NoError(t, os.WriteFile(path, []byte(file.text), 0o600))
		_, err := local.Open(filepath.Dir(path))
		require.ErrorContains(t, err, path, file.text)
	}
}

func TestChangeThatCannotBeStoredIsNotApplied(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	c := lead(t, open(t, dir))
	require.NoError(t, os.Mkdir(filepath.Join(dir, "settings.json"), 0o700))
	require.Error(t, c.Configure(t.Context(), "orders", func(s *control.Topic) { s.Paused = true }))
	require.Empty(t, c.State().Settings)
}

// counter counts transitions. Its Reset panics, because the embedded interface is nil.
type counter struct {
	coordination.Handler

	transitions atomic.Int32
}

func (c *counter) Transition(context.Context, route.Partition, string, string) error {
	c.transitions.Add(1)
	return nil
}
func (*counter) Configure(map[string]control.Topic)                         {}
func (*counter) ServeCommands(context.Context, coordination.Commands) error { return nil }

func TestTenThousandPartitionsStartQuicklyAndTheLastWorkerLeavesTheDrainToTheDataPath(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const partitions = 10_000
		b, h := open(t, ""), &counter{}
		member, c := b.Member("w1", ""), lead(t, b)
		require.True(t, c.State().Workers["w1"].Usable(), "the first assignment would be delayed")
		require.Error(t, b.Member("w1", "").Run(t.Context(), h), "a duplicate worker ID")
		ctx, cancel := context.WithCancel(t.Context())
		ended := make(chan error, 1)
		go func() { ended <- member.Run(ctx, h) }() // the test waits for this goroutine
		began := time.Now()
		require.NoError(t, c.Create(ctx, discovered("orders", partitions)))
		for changed := c.Changed(); c.State().Views["orders"][partitions-1]["w1"] != coordination.Online || h.transitions.Load() < partitions; changed = c.Changed() {
			<-changed
		}
		require.Less(t, time.Since(began), 200*time.Millisecond)
		<-time.After(time.Second) // advance the virtual clock, so that the last scheduled snapshot is published
		cancel()
		require.NoError(t, <-ended)
		require.EqualValues(t, partitions, h.transitions.Load())
	})
}
