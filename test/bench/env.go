package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
)

const (
	module    = "github.com/causeway-mirror/causeway"
	valueSize = 1000 // bytes
	// minFree is the free disk space, in bytes, required before writing data. minFreeQuick applies with -quick.
	minFree      = 20 << 30
	minFreeQuick = 2 << 30
	// topicGone is the timeout for topic deletion, and topicReady is the timeout for leader election.
	topicGone  = time.Minute
	topicReady = time.Minute
)

// testEnv is the benchmark environment: two single-broker clusters, the built programs and a working directory.
type testEnv struct {
	opts    options
	stdout  io.Writer
	machine machine
	dir     string // programs, logs and state; removed on close
	source  *kafkaCluster
	target  *kafkaCluster
	mm2Jars string // directory of the MirrorMaker jars; empty if unavailable
	runs    int    // counter for run names
	cases   int    // counter for topic names
}

// kafkaCluster is a cluster and its admin client.
type kafkaCluster struct {
	*kafkatest.Cluster

	client *kgo.Client
	adm    *kadm.Client
	shared bool // the brokers were started by another process, so their CPU time is not measured
}

func newTestEnv(ctx context.Context, o options, stdout io.Writer) (*testEnv, error) {
	dir, err := os.MkdirTemp("", "causeway-bench-")
	if err != nil {
		return nil, fmt.Errorf("create directory: %w", err)
	}
	l := &testEnv{opts: o, stdout: stdout, machine: thisMachine(ctx), dir: dir}
	if err := l.open(ctx); err != nil {
		return nil, errors.Join(err, l.close())
	}
	return l, nil
}

func (l *testEnv) open(ctx context.Context) error {
	if err := l.diskFree(); err != nil {
		return err
	}
	l.logf("building the programs")
	if err := l.build(ctx, "cmd/causeway", "test/bench/floor"); err != nil {
		return err
	}
	if l.opts.mm2 {
		jars, err := kafkatest.MirrorMakerLibs(kafkatest.Kafka3)
		if err != nil { // the result tables show MirrorMaker as missing
			l.logf("no MirrorMaker 2: %v", err)
		}
		l.mm2Jars = jars
	}
	l.logf("starting a source and a target broker")
	var err error
	if l.source, err = openCluster(ctx, 1); err != nil {
		return err
	}
	l.target, err = openCluster(ctx, 1)
	return err
}

// openCluster starts a cluster whose brokers remove deleted topics immediately.
func openCluster(ctx context.Context, brokers int) (*kafkaCluster, error) {
	return openClusterOf(ctx, kafkatest.Kafka3, brokers)
}

func openClusterOf(ctx context.Context, version string, brokers int) (*kafkaCluster, error) {
	c, err := kafkatest.Open(ctx, kafkatest.Options{
		Version: version, Brokers: brokers, Proxy: brokers == 1, Secure: brokers == 1, Heap: "1g",
		Config: map[string]string{
			"group.initial.rebalance.delay.ms": "3000", // Kafka's default, which lets processes that start together join together
			"log.segment.delete.delay.ms":      "1000", "num.network.threads": "3", "num.io.threads": "8", "num.replica.fetchers": "1",
		},
	})
	if err != nil {
		return nil, fmt.Errorf("start cluster: %w", err)
	}
	s, err := newKafkaCluster(c)
	if err != nil {
		return nil, errors.Join(err, c.Close())
	}
	return s, nil
}

func newKafkaCluster(c *kafkatest.Cluster) (*kafkaCluster, error) {
	cl, err := kgo.NewClient(kgo.SeedBrokers(c.Bootstrap()...), kgo.MetadataMinAge(100*time.Millisecond))
	if err != nil {
		return nil, fmt.Errorf("create client: %w", err)
	}
	s := &kafkaCluster{Cluster: c, client: cl, adm: kadm.NewClient(cl)}
	s.adm.SetTimeoutMillis(60_000) // creating 1,000 partitions is slow
	return s, nil
}

// close closes the client and stops the cluster.
func (s *kafkaCluster) close() error {
	if s == nil {
		return nil
	}
	s.adm.Close()
	return s.Cluster.Close()
}

func (l *testEnv) close() error {
	return errors.Join(l.source.close(), l.target.close(), os.RemoveAll(l.dir))
}

// build builds programs of this module. Each binary is named after its directory.
func (l *testEnv) build(ctx context.Context, paths ...string) error {
	for _, path := range paths {
		cmd := exec.CommandContext(ctx, "go", "build", "-o", l.program(filepath.Base(path)), module+"/"+path)
		if out, err := cmd.CombinedOutput(); err != nil {
			return fmt.Errorf("build %s: %w\n%s", path, err, out)
		}
	}
	return nil
}

func (l *testEnv) program(name string) string { return filepath.Join(l.dir, name) }

// measuredBinary returns the causeway binary for a part that can run only one build at a time.
func (l *testEnv) measuredBinary() string { return cmp.Or(l.opts.baseline, l.program("causeway")) }

// diskFree returns an error if too little disk space is free.
func (l *testEnv) diskFree() error {
	var fs syscall.Statfs_t
	if err := syscall.Statfs(l.dir, &fs); err != nil {
		return fmt.Errorf("check free disk space: %w", err)
	}
	required := uint64(minFree)
	if l.opts.quick {
		required = minFreeQuick
	}
	if free := fs.Bavail * uint64(fs.Bsize); free < required {
		return fmt.Errorf("only %d GB are free in %s; %d GB are required", free>>30, l.dir, required>>30)
	}
	return nil
}

func (l *testEnv) logf(format string, args ...any) {
	_, _ = fmt.Fprintf(l.stdout, "%s %s\n", time.Now().Format(time.TimeOnly), fmt.Sprintf(format, args...))
}

// records returns the number of records that a benchmark writes: the -records flag, the benchmark's own default, or a
// small number with -quick.
func (l *testEnv) records(own, quick int64) int64 {
	switch {
	case l.opts.records > 0:
		return l.opts.records
	case l.opts.quick:
		return quick
	default:
		return own
	}
}

// createTopic creates a topic and waits until each partition has a leader.
func (s *kafkaCluster) createTopic(ctx context.Context, topic string, partitions, replicas int) error {
	if _, err := s.adm.CreateTopic(ctx, int32(partitions), int16(replicas), nil, topic); err != nil {
		return fmt.Errorf("create topic %s: %w", topic, err)
	}
	return until(ctx, topicReady, func() (bool, error) {
		topics, err := s.adm.ListTopics(ctx, topic)
		if err != nil {
			return false, err
		}
		led := 0
		for _, p := range topics[topic].Partitions {
			if p.Err == nil && p.Leader >= 0 && len(p.ISR) == replicas {
				led++
			}
		}
		return led == partitions, nil
	})
}

// topics lists the topics that start with one of the prefixes. It sends its own request, because the admin client's
// cached metadata does not show that a topic was just created or deleted.
func (s *kafkaCluster) topics(ctx context.Context, prefixes ...string) (names []string, err error) {
	all, err := kmsg.NewPtrMetadataRequest().RequestWith(ctx, s.client)
	if err != nil {
		return nil, fmt.Errorf("list topics: %w", err)
	}
	for _, t := range all.Topics {
		if !t.IsInternal && slices.ContainsFunc(prefixes, func(p string) bool { return strings.HasPrefix(*t.Topic, p) }) {
			names = append(names, *t.Topic)
		}
	}
	return names, nil
}

// clean deletes the topics that start with one of the prefixes and waits until deletion completes.
func (s *kafkaCluster) clean(ctx context.Context, prefixes ...string) error {
	names, err := s.topics(ctx, prefixes...)
	if err != nil || len(names) == 0 {
		return err
	}
	if _, err := s.adm.DeleteTopics(ctx, names...); err != nil {
		return fmt.Errorf("delete topics: %w", err)
	}
	return until(ctx, topicGone, func() (bool, error) {
		left, err := s.topics(ctx, prefixes...)
		return len(left) == 0, err
	})
}

// until polls a condition until it is true, and returns an error on timeout.
func until(ctx context.Context, within time.Duration, condition func() (bool, error)) error {
	return untilEvery(ctx, 100*time.Millisecond, within, condition)
}

func untilEvery(ctx context.Context, every, within time.Duration, condition func() (bool, error)) error {
	ctx, cancel := context.WithTimeout(ctx, within)
	defer cancel()
	tick := time.NewTicker(every)
	defer tick.Stop()
	for {
		ok, err := condition()
		if ok && err == nil {
			return nil
		}
		select {
		case <-ctx.Done():
			return errors.Join(err, fmt.Errorf("condition not met within %v: %w", within, ctx.Err()))
		case <-tick.C:
		}
	}
}
