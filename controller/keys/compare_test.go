package keys

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"math/rand/v2"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/causeway-mirror/causeway/internal/kafka/batch"
	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
	"github.com/causeway-mirror/causeway/internal/kafka/wire"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/offsets"
	"github.com/causeway-mirror/causeway/test/kit/kfaketest"
)

// testLog is a cluster with one compacted partition.
type testLog struct {
	t        *testing.T
	fake     *kfake.Cluster
	producer *kgo.Client
	end      route.Offset
}

func newTestLog(t *testing.T, into *reader, records string) *testLog {
	t.Helper()
	log := &testLog{t: t, fake: kfaketest.NewCluster(t)}
	into.configs = map[string]string{"cleanup.policy": "compact", "delete.retention.ms": "0", "retention.ms": "-1"}
	require.NoError(t, log.fake.CreateTopic("users", 1, into.configs))
	log.producer = kfaketest.NewClient(t, log.fake, kgo.DefaultProduceTopic("users"), kgo.ProducerLinger(0))
	client, err := wire.NewClient(cluster.Config{Name: "c", Bootstrap: log.fake.ListenAddrs()}, hclog.NewNullLogger())
	require.NoError(t, err)
	t.Cleanup(client.Close)
	into.cluster.Client = client
	into.partition.Topic = "users"
	log.write(records)
	return log
}

// write writes a batch for each KEY=VALUE, and a tombstone for each KEY. The timestamp follows from the key.
func (l *testLog) write(records string) {
	for text := range strings.FieldsSeq(records) {
		key, value, isLive := strings.Cut(text, "=")
		record := &kgo.Record{Key: []byte(key), Timestamp: time.UnixMilli(int64(key[0]))}
		if isLive {
			record.Value = []byte(value)
		}
		require.NoError(l.t, l.producer.ProduceSync(l.t.Context(), record).FirstErr())
		l.end++
	}
}

func (l *testLog) deleteBefore(offset int64, read *reader) {
	read.configs["cleanup.policy"] = "compact,delete"
	admin := kadm.NewClient(l.producer)
	_, err := admin.AlterTopicConfigs(l.t.Context(), []kadm.AlterConfig{{Name: "cleanup.policy", Value: new("compact,delete")}}, "users")
	require.NoError(l.t, err)
	deleted, err := admin.DeleteRecords(l.t.Context(), kadm.Offsets{"users": {0: {Topic: "users", At: offset}}})
	require.NoError(l.t, cmp.Or(err, deleted.Error()))
}

type fixture struct {
	comparison

	a, b *testLog
}

func newFixture(t *testing.T, source, target string) *fixture {
	t.Helper()
	f := &fixture{}
	f.a = newTestLog(t, &f.source, source)
	f.b = newTestLog(t, &f.target, target)
	f.checkpoint = offsets.Checkpoint{SourceOffset: f.a.end, TargetOffset: f.b.end}
	f.awaitMirror = func(context.Context, route.Offset) error { return nil }
	f.throttle = func(context.Context, int64, int64) {}
	return f
}

func dropping(value string) Filter {
	return func(r *batch.Record) (batch.Verdict, error) {
		if string(r.Value) == value {
			return batch.Drop, nil
		}
		return batch.Keep, nil
	}
}

func TestComparisonCountsOnlyWhatApplicationsWouldNotice(t *testing.T) {
	t.Parallel()
	for name, row := range map[string]struct {
		source, target string
		differing      int64
		prepare        func(*fixture)
	}{
		"cleaned differently":   {"a=1 b=1 a=2 b c", "a=2", 0, nil},
		"repeated value":        {"a=1 b=1 a=1", "a=1 b=1", 0, nil},
		"missed tombstone":      {"b=1", "a=1 b=1", 1, nil},
		"stranded tombstone":    {"a=1 b=1", "a=1 b=1 a", 1, nil},
		"other order":           {"a=1 a=2", "a=2 a=1", 1, nil},
		"empty value":           {"a=", "a", 1, nil},
		"not mirrored yet":      {"a=1 b=1", "a=1 b=1", 0, func(f *fixture) { f.a.write("a=2 b c=1") }},
		"after the last copy":   {"a=1", "a=1", 1, func(f *fixture) { f.b.write("a=2") }},
		"filter":                {"a=x b=x c=1", "a=1", 1, func(f *fixture) { f.source.filter = dropping("x") }},
		"filtered tombstones":   {"b=1", "a=1 b=1", 0, func(f *fixture) { f.source.filter = dropping("") }},
		"filter, mirrored back": {"a=1", "a=1 a=x b=x", 0, func(f *fixture) { f.target.filter = dropping("x") }},
		"start position":        {"a=1 b=1 c=1", "c=1", 1, func(f *fixture) { f.checkpoint.Continuity.Start.Source = 1 }},
		"start, mirrored back":  {"c=1", "a=1 c=1", 0, func(f *fixture) { f.checkpoint.Continuity.Start.Target = 1 }},
		"retention on source":   {"a=1 b=1 d=1", "a=1 b=1 c=1 d=1", 1, func(f *fixture) { f.a.deleteBefore(1, &f.source) }},
		"retention on target":   {"a=1 b=1 c=1 d=1", "a=1 b=1 d=1", 1, func(f *fixture) { f.b.deleteBefore(1, &f.target) }},
		"foreign key despite filtered tombstones": {"c=1", "a=1 b=1 c=1", 1, func(f *fixture) {
			f.source.filter = dropping("")
			f.gaps = []offsets.Gap{{Kind: offsets.GapForeign, OnTarget: true, From: 1, To: 2}}
		}},
		"foreign key, mirrored back": {"a=1 b=1 c=1", "c=1", 1, func(f *fixture) {
			f.target.filter = dropping("")
			f.gaps = []offsets.Gap{{Kind: offsets.GapForeign, From: 1, To: 2}}
		}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := newFixture(t, row.source, row.target)
			if row.prepare != nil {
				row.prepare(f)
			}
			found, err := f.run(t.Context(), 100)
			require.NoError(t, err)
			require.Equal(t, difference{Differing: row.differing}, found)
		})
	}
}

func TestComparisonOfMoreKeysThanFitIntoMemory(t *testing.T) {
	t.Parallel()
	var records []string
	for n := range 200 {
		records = append(records, fmt.Sprintf("%d=1", n))
	}
	ascending := strings.Join(records, " ")
	slices.Reverse(records)
	descending := strings.Join(records, " ")

	for target, differing := range map[string]int64{ascending: 0, descending: 0, descending + " 77=2": 1} {
		f := newFixture(t, ascending, target)
		found, err := f.run(t.Context(), 20)
		require.NoError(t, err)
		require.Equal(t, differing, found.Differing)
		if target == ascending {
			require.EqualValues(t, 1, f.progress.scans.Load(), "equal logs need one scan")
		}
	}
}

func TestComparisonWhileProducersAndLogCleanersRun(t *testing.T) {
	t.Parallel()
	for seed := range uint64(20) {
		random := rand.New(rand.NewPCG(seed, 0))
		const common = "first=1 0=0 1=0 2=0 3=0 4=0 5=0 6=0 7=0 "
		f := newFixture(t, common, common+"deleted=1")
		lagging := ""
		f.awaitMirror = func(context.Context, route.Offset) error {
			f.b.write(lagging)
			lagging = ""
			return nil
		}
		f.throttle = func(ctx context.Context, _, _ int64) {
			switch record := fmt.Sprint(" ", random.IntN(8)); random.IntN(8) {
			case 0, 1:
				record += fmt.Sprint("=", f.a.end)
				fallthrough
			case 2:
				f.a.write(record)
				lagging += record
			case 3: // the mirror misses no tombstone
				require.NoError(t, f.awaitMirror(ctx, f.a.end))
				f.a.fake.Compact()
			case 4:
				f.b.fake.Compact()
			}
		}
		found, err := f.run(t.Context(), 100)
		require.NoError(t, err)
		require.EqualValues(t, 1, found.Differing, "seed %d", seed)
	}
}

//nolint:paralleltest // measures the heap
func TestTableStaysWithinItsMemory(t *testing.T) {
	heap := func() int64 {
		var stats runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&stats)
		return int64(stats.HeapAlloc)
	}
	cfg := DefaultConfig(64 << 20)
	before := heap()
	candidates := &table{entries: map[uint64]entry{}, maxKeys: NewBudget(cfg).maxKeys(large), last: math.MaxUint64}
	source := rand.NewPCG(1, 1)
	target := rand.NewPCG(1, 1)
	for n := range 5_000_000 { // the table is always full, and its keys keep changing
		if n >= candidates.maxKeys {
			candidates.set(target.Uint64(), onTarget, present)
		}
		candidates.set(source.Uint64(), onSource, present)
	}
	require.Less(t, heap()-before, cfg.MemoryBytes)
	require.Len(t, candidates.entries, candidates.maxKeys)
}
