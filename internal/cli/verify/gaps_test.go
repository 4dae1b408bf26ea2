package verify

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/controller/gaps"
	"github.com/causeway-mirror/causeway/internal/config"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/offsets"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

var clusterNames = [2]string{"a", "b"}

// runWith compares one topic of the clusters a and b.
func runWith(t *testing.T, clusters [2]*kfake.Cluster, topic string, cfg Config) Result {
	t.Helper()
	f := config.Default()
	f.Route.Source.Bootstrap, f.Route.Target.Bootstrap = clusters[0].ListenAddrs(), clusters[1].ListenAddrs()
	f.Route.Source.Name, f.Route.Target.Name, f.Route.Topics.Include = clusterNames[0], clusterNames[1], []string{topic}
	cfg.Route = f.SectionRoute()
	cfg.Sample = 1
	cfg.Timeout = max(cfg.Timeout, 20*time.Millisecond)
	found, err := Run(t.Context(), cfg)
	require.NoError(t, err)
	return found
}

func gapOn(side int, topic string, from, to int, inexact bool) gaps.Gap {
	g := offsets.Gap{From: route.Offset(from), To: route.Offset(to), Inexact: inexact}
	return gaps.Gap{Gap: g, Cluster: clusterNames[side], ClusterTopic: topic}
}

// generated is a record of a generated log.
type generated struct {
	key            string
	shared         bool // the other cluster has the record too
	inGap, inexact bool
}

// generateLogs returns two logs that are equal apart from their gaps. Inexact gaps also cover shared records.
func generateLogs(r *rand.Rand) (logs [2][]generated) {
	var inexact [2]bool
	for i := range 25 {
		for side := range inexact {
			inexact[side] = inexact[side] != (r.IntN(8) == 0)
		}
		only := r.IntN(5)
		for side := range logs {
			if only > 1 || only == side {
				logs[side] = append(logs[side], generated{key: strconv.Itoa(i), shared: only > 1, inGap: only == side || inexact[side], inexact: inexact[side]})
			}
		}
	}
	return logs
}

// damage makes the logs differ outside their gaps, often right next to one. It returns false if it found no place for that.
func damage(r *rand.Rand, logs *[2][]generated, compacted bool) bool {
	side := r.IntN(2)
	log := logs[side]
	i, kind := r.IntN(len(log)), r.IntN(4)
	// Only a record that is outside the gaps on both clusters is certain to need a copy.
	certain := !log[i].inGap && slices.ContainsFunc(logs[1-side], func(g generated) bool { return g.key == log[i].key && !g.inGap })
	switch {
	case kind == 0:
		logs[side] = slices.Insert(log, i+r.IntN(2), generated{key: "extra"})
	case !certain, kind == 3 && compacted:
		return false
	case kind == 1:
		logs[side] = slices.Delete(log, i, i+1)
	case kind == 2:
		log[i].key = "changed"
	default:
		logs[side] = slices.Insert(log, i, log[i])
	}
	return true
}

func TestVerifyFindsEveryDifferenceOutsideGeneratedGaps(t *testing.T) {
	testkit.NotShort(t)
	t.Parallel()
	clusters, at := [2]*kfake.Cluster{embedded(t), embedded(t)}, time.Now()
	var producers [2]*kgo.Client
	for side, c := range clusters {
		client, err := kgo.NewClient(kgo.SeedBrokers(c.ListenAddrs()...), kgo.ProducerLinger(0), kgo.MetadataMinAge(10*time.Millisecond))
		require.NoError(t, err)
		t.Cleanup(client.Close)
		producers[side] = client
	}
	for seed := range uint64(80) {
		r, topic := rand.New(rand.NewPCG(seed, 1)), fmt.Sprint("seed", seed)
		logs := generateLogs(r)
		compacted := r.IntN(4) == 0
		cfg := Config{Reversed: r.IntN(2) == 0}
		damaged := seed%2 == 1
		for intact := damaged; intact; {
			intact = !damage(r, &logs, compacted)
		}
		var shared, unshared int64
		for side, log := range logs {
			configs := map[string]string{"cleanup.policy": map[bool]string{true: "compact", false: "delete"}[compacted]}
			require.NoError(t, clusters[side].CreateTopic(topic, 1, configs))
			var records []*kgo.Record
			for i, g := range log {
				records = append(records, &kgo.Record{Topic: topic, Key: []byte(g.key), Value: []byte("v"), Timestamp: at})
				if g.inGap && i > 0 && log[i-1].inGap && log[i-1].inexact == g.inexact {
					cfg.Gaps[len(cfg.Gaps)-1].To++
				} else if g.inGap {
					cfg.Gaps = append(cfg.Gaps, gapOn(side, topic, i, i+1, g.inexact))
				}
				if g.shared && side == 0 {
					shared++
				} else if !g.shared && g.inexact {
					unshared++
				}
			}
			require.NoError(t, producers[side].ProduceSync(t.Context(), records...).FirstErr())
		}
		found := runWith(t, clusters, topic, cfg)
		// In a compacted topic, a key that only one cluster has is a difference even if it is in a gap.
		damaged = damaged || compacted && slices.ContainsFunc(slices.Concat(logs[:]...), func(g generated) bool { return !g.shared })
		require.Equal(t, !damaged, found.Equal, "seed %d: %s\n%v\n%v", seed, found, logs[0], logs[1])
		require.Equal(t, cfg.Gaps, found.Gaps, "seed %d", seed)
		if !damaged {
			require.LessOrEqual(t, found.Records, shared, "seed %d: records without a copy count as equal", seed)
			require.GreaterOrEqual(t, found.Unchecked, unshared, "seed %d", seed)
		}
	}
}

func TestVerifyAfterCutovers(t *testing.T) {
	t.Parallel()
	clusters, at := [2]*kfake.Cluster{embedded(t), embedded(t)}, time.Now()
	const none = -1
	for i, row := range []struct {
		name, a, b        string
		reversed, compact bool
		cutover, tail     int // the cutover offset on the standby, and the start of a stranded tail with an unknown end
		topicID           route.TopicID
		equal             bool
	}{
		{name: "promoted", a: "a=1 s=1", b: "a=1 n=1 n=2", cutover: 1, tail: 1, equal: true},
		{name: "promoted, tail not known", a: "a=1 s=1", b: "a=1 n=1", cutover: 1, tail: none},
		{name: "gap of a deleted topic", a: "a=1 s=1", b: "a=1 n=1", cutover: 1, tail: 1, topicID: route.TopicID{1}},
		{name: "promoted back", a: "a=1 n=1 n=2", b: "a=1 s=1", reversed: true, cutover: 1, tail: 1, equal: true},
		{name: "promoted back, record lost", a: "a=1 n=1", b: "a=1 b=1 s=1", reversed: true, cutover: 1, tail: 2},
		{name: "promoted table", a: "a=1 b=1", b: "a=1 b=1 a=2 n=1", compact: true, cutover: 2, tail: none, equal: true},
		{name: "table with a stranded value", a: "a=1 a=2", b: "a=1 n=1", compact: true, cutover: 1, tail: 1},
		{name: "stranded value, written again", a: "a=1 a=2", b: "a=1 a=3", compact: true, cutover: 1, tail: 1, equal: true},
		{name: "promoted table, key lost", a: "a=1 b=1", b: "a=1 a=2", compact: true, cutover: 1, tail: none},
	} {
		topic, active := "t"+strconv.Itoa(i), 0
		for side, log := range []string{row.a, row.b} {
			configs := map[string]string{"cleanup.policy": map[bool]string{true: "compact", false: "delete"}[row.compact]}
			require.NoError(t, clusters[side].CreateTopic(topic, 1, configs))
			writeLog(t, clusters[side], topic, log, at)
		}
		cfg := Config{Promotions: map[string]Promotion{topic: {row.reversed, map[int32]route.Offset{0: route.Offset(row.cutover)}}}}
		if row.reversed {
			active = 1
		}
		if row.tail != none {
			cfg.Gaps = []gaps.Gap{gapOn(active, topic, row.tail, int(route.NoOffset), false)}
			cfg.Gaps[0].TopicID = row.topicID
		}
		found := runWith(t, clusters, topic, cfg)
		require.Equal(t, row.equal, found.Equal, "%s: %s", row.name, found)
	}
}

// After a failback, the last record reaches the file's source only when verify has listed the offsets and fetches.
func TestVerifyWaitsForTheSourceAfterAFailback(t *testing.T) {
	t.Parallel()
	for _, policy := range []string{"delete", "compact"} {
		clusters, at := [2]*kfake.Cluster{embedded(t), embedded(t)}, time.Now()
		for side, log := range []string{"a=1", "a=1 b=1"} {
			require.NoError(t, clusters[side].CreateTopic("t", 1, map[string]string{"cleanup.policy": policy}))
			writeLog(t, clusters[side], "t", log, at)
		}
		producer, err := kgo.NewClient(kgo.SeedBrokers(clusters[0].ListenAddrs()...))
		require.NoError(t, err)
		t.Cleanup(producer.Close)
		copyLate := sync.OnceFunc(func() {
			producer.Produce(context.Background(), &kgo.Record{Topic: "t", Key: []byte("b"), Value: []byte("1"), Timestamp: at}, nil)
		})
		clusters[0].ControlKey(kmsg.Fetch.Int16(), func(kmsg.Request) (kmsg.Response, error, bool) {
			copyLate()
			return nil, nil, false
		})
		found := runWith(t, clusters, "t", Config{Reversed: true, Timeout: testkit.Timeout})
		require.True(t, found.Equal, "%s: %s", policy, found)
	}
}
