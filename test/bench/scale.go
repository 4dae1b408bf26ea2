package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

const (
	// scaleTimeout is the timeout for operations on all partitions.
	scaleTimeout = 3 * time.Minute
	// topicsPerRequest is the number of topics per CreateTopics request.
	topicsPerRequest = 20
	// scaleMemory is the memory limit of the worker that owns all partitions.
	scaleMemory = "400MiB"
	// commitEvery is the interval for checking whether all checkpoints are stored. It is long because reading all
	// checkpoints puts load on ZooKeeper.
	commitEvery = 6 * time.Second
	// moreEvery is the interval for checking whether an added topic is ONLINE.
	moreEvery = 5 * time.Millisecond
	// trailingWrites is how long a topic's znodes may still be updated after its partitions are ONLINE.
	trailingWrites = time.Second
)

// scaleTest is a Causeway cluster that mirrors many topics.
type scaleTest struct {
	deployment *deployment
	metrics    *metricLog
	tree       *tree
	size       testSize
	all        int // total number of partitions
}

// runScaleTest starts a cluster with thousands of partitions, adds topics, and then assigns all partitions to one
// worker. It does not delete its topics, because that takes minutes and the brokers stop soon afterwards.
func (l *testEnv) runScaleTest(ctx context.Context, m scaleTest) (err error) {
	l.logf("%s: creating %d topics on both clusters", m.deployment.name, m.size.topics)
	if err := l.createScaleTopics(ctx, m.deployment, m.size.topics); err != nil {
		return err
	}
	m.all = m.size.topics * scalePartitions
	if m.tree, err = openTree(m.deployment.zookeeper.Addr(), m.deployment.name); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, m.deployment.close()) }()
	defer m.tree.close()
	if err := m.start(ctx, "first start", testWorkers(), defaultMemory); err != nil {
		return err
	}
	for range m.size.rounds {
		if err := m.deployment.stopAll(); err != nil {
			return err
		}
		if err := m.start(ctx, "cold start", testWorkers(), defaultMemory); err != nil {
			return err
		}
	}
	if err := m.grow(ctx); err != nil {
		return err
	}
	if err := m.deployment.stopAll(); err != nil {
		return err
	}
	return m.singleWorker(ctx)
}

// createScaleTopics creates the source and target topics.
func (l *testEnv) createScaleTopics(ctx context.Context, c *deployment, topics int) error {
	var wg sync.WaitGroup
	errs := make([]error, 2)
	for i, place := range []struct {
		kafkaCluster *kafkaCluster
		suffix       string
	}{{l.source, ""}, {l.target, copySuffix}} {
		names := make([]string, topics)
		for n := range names {
			names[n] = c.topic(strconv.Itoa(n)) + place.suffix
		}
		wg.Go(func() { errs[i] = place.kafkaCluster.createTopics(ctx, names, scalePartitions) })
	}
	wg.Wait()
	return errors.Join(errs...)
}

// createTopics creates topics and waits until all partitions have leaders. It uses small index files because there are
// many topics.
func (s *kafkaCluster) createTopics(ctx context.Context, names []string, partitions int) error {
	index := "4096"
	for some := range slices.Chunk(names, topicsPerRequest) {
		responses, err := s.adm.CreateTopics(ctx, int32(partitions), 1, map[string]*string{"segment.index.bytes": &index}, some...)
		if err = errors.Join(err, responses.Error()); err != nil {
			return fmt.Errorf("create topics: %w", err)
		}
	}
	led := func(ctx context.Context) (int, error) {
		topics, err := s.adm.ListTopics(ctx, names...)
		n := 0
		topics.EachPartition(func(p kadm.PartitionDetail) {
			if p.Err == nil && p.Leader >= 0 {
				n++
			}
		})
		return n, err
	}
	return awaitCount(ctx, scaleTimeout, partitions*len(names), led)
}

// start starts all processes, and waits until all partitions are ONLINE and then until all are mirroring.
func (m *scaleTest) start(ctx context.Context, event string, workers []string, memory string) error {
	startTime := time.Now()
	errs := []error{m.deployment.start(kindController, "c_1", defaultMemory)}
	for _, id := range workers {
		errs = append(errs, m.deployment.start(kindWorker, id, memory))
	}
	if err := errors.Join(errs...); err != nil {
		return err
	}
	if err := awaitCount(ctx, scaleTimeout, m.all, m.deployment.online); err != nil {
		return fmt.Errorf("%s: wait until all partitions are ONLINE: %w", event, err)
	}
	online := time.Since(startTime).Seconds()
	if err := awaitCount(ctx, scaleTimeout, m.all, m.deployment.mirroring); err != nil {
		return fmt.Errorf("%s: wait until all partitions are copied: %w", event, err)
	}
	copied := time.Since(startTime).Seconds()
	m.deployment.l.logf("%s: all ONLINE after %.1f s, all copied after %.1f s; CPU seconds: %s", event, online, copied, m.deployment.cpuSummary())
	event = fmt.Sprintf("%s: %s partitions, workers: %d", event, thousands(float64(m.all)), len(workers))
	m.metrics.note(metric{event, "until all are ONLINE, s", 1, 30, ""}, online)
	m.metrics.note(metric{event, "until all are copied, s", 1, none, ""}, copied)
	return nil
}

// grow adds topics one at a time. It counts the existing topics whose znodes change as a side effect.
func (m *scaleTest) grow(ctx context.Context) error {
	if err := pause(ctx, m.size.rest); err != nil {
		return err
	}
	before, err := m.tree.states()
	if err != nil {
		return err
	}
	event := fmt.Sprintf("add a topic with %d partitions", scalePartitions)
	for i := range m.size.more {
		topic := fmt.Sprintf("%s-more-%d", m.deployment.name, i)
		l := m.deployment.l
		if err := errors.Join(l.source.createTopic(ctx, topic, scalePartitions, 1), l.target.createTopic(ctx, topic+copySuffix, scalePartitions, 1)); err != nil {
			return err
		}
		if err := m.add(ctx, event, topic); err != nil {
			return err
		}
		m.all += scalePartitions
	}
	after, err := m.tree.states()
	if err != nil {
		return err
	}
	m.metrics.note(metric{event, "other topics with changed znodes", 0, 0, ""}, float64(before.changedIn(after)))
	return nil
}

func (m *scaleTest) add(ctx context.Context, event, topic string) error {
	if err := pause(ctx, trailingWrites); err != nil {
		return err
	}
	reads, err := m.deployment.zookeeper.Counters(ctx)
	if err != nil {
		return err
	}
	startTime := time.Now()
	leads := m.deployment.running(kindController)[0]
	if _, err := m.deployment.call(ctx, leads, request{http.MethodPost, "/api/v1/topics", fmt.Sprintf(`{"topic":%q}`, topic)}, nil); err != nil {
		return err
	}
	err = untilEvery(ctx, moreEvery, scaleTimeout, func() (bool, error) {
		owners, err := m.deployment.owners(ctx, topic)
		return len(owners) == scalePartitions, err
	})
	if err != nil {
		return fmt.Errorf("add %s: %w", topic, err)
	}
	online := time.Since(startTime).Seconds()
	if err := pause(ctx, trailingWrites); err != nil {
		return err
	}
	after, err := m.deployment.zookeeper.Counters(ctx)
	if err != nil {
		return err
	}
	m.metrics.note(metric{event, "until it is ONLINE, s", 2, 1, ""}, online)
	m.metrics.note(metric{event, "ZooKeeper requests, up to 1 s after ONLINE", 0, none, ""}, after[packetsReceived]-reads[packetsReceived])
	return nil
}

// packetsReceived is ZooKeeper's counter of requests from all clients.
const packetsReceived = "zk_packets_received"

// singleWorker assigns all partitions to one worker. It measures the worker's resource use when idle, the time to
// commit all checkpoints, and the shutdown time.
func (m *scaleTest) singleWorker(ctx context.Context) error {
	if err := m.start(ctx, "cold start", testWorkers()[:1], scaleMemory); err != nil {
		return err
	}
	event := fmt.Sprintf("%s partitions on one worker, memory: %s", thousands(float64(m.all)), scaleMemory)
	if err := pause(ctx, m.size.rest); err != nil {
		return err
	}
	share := map[string]float64{}
	for _, kind := range []string{kindWorker, kindController} {
		before, err := usageOf(m.deployment.running(kind)[0].program.Pid())
		if err != nil {
			return err
		}
		share[kind] = -before.cpu
	}
	startTime := time.Now()
	if err := pause(ctx, m.size.idle); err != nil {
		return err
	}
	took := time.Since(startTime).Seconds()
	use := map[string]usage{}
	for _, kind := range []string{kindWorker, kindController} {
		var err error
		if use[kind], err = usageOf(m.deployment.running(kind)[0].program.Pid()); err != nil {
			return err
		}
		share[kind] = 100 * (share[kind] + use[kind].cpu) / took
	}
	m.metrics.note(metric{event, "idle: resident MB", 0, 400, ""}, use[kindWorker].resident)
	m.metrics.note(metric{event, "idle: % of a core", 1, 5, ""}, share[kindWorker])
	m.metrics.note(metric{event, "idle: controller, resident MB", 0, none, ""}, use[kindController].resident)
	m.metrics.note(metric{event, "idle: controller, % of a core", 1, none, ""}, share[kindController])
	if err := m.commit(ctx, event); err != nil {
		return err
	}
	startTime = time.Now()
	if err := m.deployment.running(kindWorker)[0].program.Stop(); err != nil {
		return err
	}
	m.metrics.note(metric{event, "shutdown after SIGTERM, s", 1, none, ""}, time.Since(startTime).Seconds())
	return nil
}

// commit writes one record to each partition and measures how long ZooKeeper takes to store the new checkpoints.
func (m *scaleTest) commit(ctx context.Context, event string) error {
	topics, err := m.tree.topics()
	if err != nil {
		return err
	}
	before, err := m.tree.checkpoints(topics)
	if err != nil {
		return err
	}
	if err := errors.Join(m.deployment.l.writeOneEach(ctx, topics), pause(ctx, commitEvery)); err != nil {
		return err
	}
	var after nodes
	if err := untilEvery(ctx, commitEvery, scaleTimeout, func() (bool, error) {
		after, err = m.tree.checkpoints(topics)
		return before.writtenIn(after) == m.all, err
	}); err != nil {
		return fmt.Errorf("wait until all checkpoints are stored: %w", err)
	}
	m.metrics.note(metric{event, "commit of all checkpoints, s", 2, 1, ""}, after.busy().Seconds())
	return nil
}

// writeOneEach writes one record to each partition of topics.
func (l *testEnv) writeOneEach(ctx context.Context, topics []string) error {
	cl, err := kgo.NewClient(kgo.SeedBrokers(l.source.Bootstrap()...), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	if err != nil {
		return fmt.Errorf("create producer: %w", err)
	}
	defer cl.Close()
	var records []*kgo.Record
	for _, topic := range topics {
		for p := range int32(scalePartitions) {
			records = append(records, &kgo.Record{Topic: topic, Partition: p, Value: []byte("one")})
		}
	}
	return cl.ProduceSync(ctx, records...).FirstErr()
}
