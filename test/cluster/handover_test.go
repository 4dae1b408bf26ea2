package cluster_test

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/causeway-mirror/causeway/test/kafkatest"
	"github.com/causeway-mirror/causeway/test/testkit"
)

// handoverPause is how much longer than usual a partition may pause when it moves to another worker. The limit is
// generous because the test machine is busy. The benchmark measures the actual pause.
const handoverPause = time.Second

// progressMonitor produces steadily to a topic and records the times at which each target partition receives records.
type progressMonitor struct {
	mu       sync.Mutex
	arrivals [][]time.Time // guarded by mu; by partition
	err      error         // guarded by mu
}

// startProgressMonitor produces to the source and consumes from the target until the end method is called.
func (l *lab) startProgressMonitor(t *testing.T, topic string, partitions, rate int) (p *progressMonitor, end func()) {
	t.Helper()
	p = &progressMonitor{arrivals: make([][]time.Time, partitions)}
	reader, err := kgo.NewClient(kgo.SeedBrokers(l.kafka.Bootstrap()...), kgo.ConsumeTopics(topic+".copy"), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	require.NoError(t, err)
	feeding, stopFeed := context.WithCancel(t.Context())
	reading, stopRead := context.WithCancel(t.Context())
	var work sync.WaitGroup
	work.Go(func() {
		_, err := kafkatest.Generate(feeding, l.kafka.Bootstrap(), kafkatest.LoadOptions{Topic: topic, Records: 3600 * rate, Rate: rate})
		if !errors.Is(err, context.Canceled) {
			p.mu.Lock()
			defer p.mu.Unlock()
			p.err = err
		}
	})
	var read sync.WaitGroup
	read.Go(func() {
		for reading.Err() == nil {
			fetches := reader.PollFetches(reading)
			now := time.Now()
			p.mu.Lock()
			fetches.EachPartition(func(part kgo.FetchTopicPartition) {
				if len(part.Records) > 0 {
					p.arrivals[part.Partition] = append(p.arrivals[part.Partition], now)
				}
			})
			p.mu.Unlock()
		}
	})
	end = sync.OnceFunc(func() {
		stopFeed()
		work.Wait()
		stopRead()
		read.Wait()
		reader.Close()
	})
	t.Cleanup(end)
	return p, end
}

// longest returns the longest period in which any one partition received no records, between the two given times.
func (p *progressMonitor) longest(from, to time.Time) (longest time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, arrivals := range p.arrivals {
		last := from
		for _, at := range append(slices.Clone(arrivals), to) {
			if at.After(from) && !at.After(to) {
				longest, last = max(longest, at.Sub(last)), at
			}
		}
	}
	return longest
}

// editConfig applies old/new replacement pairs to the configuration file. Call it before the process starts.
func (w *worker) editConfig(t *testing.T, pairs ...string) {
	t.Helper()
	path := filepath.Join(w.dir, "causeway.yaml")
	text, err := os.ReadFile(path)
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(path, []byte(strings.NewReplacer(pairs...).Replace(string(text))), 0o600))
}

// transitions returns the workers' log lines for transitions to or from ONLINE, sorted by their timestamps.
func transitions(workers map[string]*worker) (lines []string) {
	for _, w := range workers {
		lines = append(lines, regexp.MustCompile(`.* (from|to)=ONLINE .*`).FindAllString(w.log(), -1)...)
	}
	slices.Sort(lines)
	return lines
}

// TestMoveWithOverlapPausesNothing moves partitions between two workers under load. With handover: overlap, the old
// owner keeps mirroring until the new owner has started.
func TestMoveWithOverlapPausesNothing(t *testing.T) {
	testkit.Alone(t)
	l := &lab{kafka: kafkatest.Shared(t, kafkatest.Kafka3), zookeeper: kafkatest.SharedZooKeeper(t), cluster: strings.ToLower(t.Name())}
	b := newController(t, l, "boss", l.zookeeper.Addr())
	b.editConfig(t, "rebalance: {", "rebalance: {handover: overlap, ")
	b.start(t)
	const topic, parts = "overlapped", 4
	workers := map[string]*worker{}
	for _, id := range []string{"w_1", "w_2"} {
		w := newWorker(t, id, workerConfig(l, id, l.zookeeper.Addr())+"controller: {rebalance: {handover: overlap}}\n")
		w.start(t)
		workers[id] = w
	}
	for _, w := range workers {
		w.ready(t)
	}
	l.kafka.CreateTopic(t, topic, parts, nil)
	p, end := l.startProgressMonitor(t, topic, parts, 400)
	b.post(t, "/topics", fmt.Sprintf(`{"topic":%q,"numPartitions":%d}`, topic, parts), http.StatusOK)
	require.Eventually(t, func() bool { return len(b.owners(t, topic)) == parts }, startTimeout, 50*time.Millisecond)
	b.caughtUp(t, topic)
	for round := range rounds(1, 10) {
		const window = 4 * time.Second
		baselineStart := time.Now()
		sleep(t, window)
		started := time.Now()
		owners, before := b.owners(t, topic), len(transitions(workers))
		for part, owner := range owners {
			to := map[string]string{"w_1": "w_2", "w_2": "w_1"}[owner]
			owners[part] = to
			code, response := b.send(t, http.MethodPost, fmt.Sprintf("/api/v1/topics/%s/partitions/%d/move", topic, part), fmt.Sprintf(`{"worker":%q}`, to))
			require.Equal(t, http.StatusAccepted, code, response)
		}
		sleep(t, time.Until(started.Add(window)))
		usual, moved := p.longest(baselineStart, started), p.longest(started, started.Add(window))
		t.Logf("round %d: longest pause %v, undisturbed %v", round, moved.Round(time.Millisecond), usual.Round(time.Millisecond))
		require.Less(t, moved, usual+handoverPause)
		require.Eventually(t, func() bool {
			n := 0
			for _, w := range workers {
				n += w.states(t)["mirroring"]
			}
			return n == parts
		}, startTimeout, 50*time.Millisecond, "an old owner is still mirroring")
		require.Eventually(t, func() bool {
			return maps.Equal(owners, b.owners(t, topic)) && len(transitions(workers)) >= before+2*parts
		},
			startTimeout, 50*time.Millisecond, "not all partitions have moved")
		require.Contains(t, transitions(workers)[before], "to=ONLINE", "an old owner went offline before any new owner went online")
	}
	end()
	b.caughtUp(t, topic)
	l.requireCopy(t, topic, 1)
}

// TestKilledWorkerOfAHotStandbyTopicPausesNothing kills one of the two workers that mirror a partition. The other
// worker must continue before the killed worker's session expires.
func TestKilledWorkerOfAHotStandbyTopicPausesNothing(t *testing.T) {
	testkit.Integration(t)
	testkit.Alone(t)
	l := &lab{kafka: kafkatest.Shared(t, kafkatest.Kafka3), zookeeper: kafkatest.SharedZooKeeper(t), cluster: strings.ToLower(t.Name())}
	const topic, parts = "hot", 3
	pairs := []string{`rename: "{topic}.copy"`, `rename: "{topic}.copy", overrides: {hot: {replicas: 2}}`}
	b := newController(t, l, "boss", l.zookeeper.Addr())
	b.editConfig(t, pairs...)
	b.start(t)
	workers := map[string]*worker{}
	for _, id := range []string{"w_1", "w_2", "w_3"} {
		w := newWorker(t, id, workerConfig(l, id, l.zookeeper.Addr()))
		w.editConfig(t, pairs...)
		w.start(t)
		workers[id] = w
	}
	for _, w := range workers {
		w.ready(t)
	}
	l.kafka.CreateTopic(t, topic, parts, nil)
	p, end := l.startProgressMonitor(t, topic, parts, 300)
	b.post(t, "/topics", fmt.Sprintf(`{"topic":%q,"numPartitions":%d}`, topic, parts), http.StatusOK)
	paired := func() bool {
		n := 0
		for _, w := range workers {
			n += w.states(t)["mirroring"]
		}
		return n == 2*parts
	}
	for round := range rounds(1, 10) {
		require.Eventually(t, paired, startTimeout, 50*time.Millisecond, "not every partition has two workers")
		b.caughtUp(t, topic)
		const window = session - time.Second // the measurement ends before the killed worker's session expires
		baselineStart := time.Now()
		sleep(t, window)
		started := time.Now()
		dead := workers[b.owners(t, topic)[0]]
		dead.kill(t)
		sleep(t, time.Until(started.Add(window)))
		usual, after := p.longest(baselineStart, started), p.longest(started, started.Add(window))
		t.Logf("round %d: longest pause %v, undisturbed %v", round, after.Round(time.Millisecond), usual.Round(time.Millisecond))
		require.Less(t, after, usual+handoverPause)
		delete(workers, dead.id)
		require.Eventually(t, paired, startTimeout, 50*time.Millisecond, "the killed worker's partitions were not reassigned")
		workers[dead.id] = dead
		dead.start(t)
	}
	end()
	b.caughtUp(t, topic)
	l.requireCopy(t, topic, 1)
}
