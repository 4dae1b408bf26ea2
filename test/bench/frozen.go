package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/causeway-mirror/causeway/internal/backoff"
	"github.com/causeway-mirror/causeway/test/kit/kafkad"
	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
)

const (
	frozenBrokers = 3
	// frozenBefore is the time between the freeze and the command. The periodic rounds of the leader then wait for the
	// source, and Kafka has not elected other leaders yet.
	frozenBefore = 6 * time.Second
	// frozenGoal limits the duration of a failover, relative to that with all brokers frozen.
	frozenGoal = 2
)

// frozenCase is one failover from the cluster lost to the cluster standby.
type frozenCase struct {
	name          string // of the deployment, and the prefix of its topics and its group
	lost, standby *kafkaCluster
	brokers       int // how many are frozen
	// reverse is true if lost is the configured target. It then also has the state of the forward direction.
	reverse bool
}

// frozen measures `causeway failover` while some brokers of the source are stopped with SIGSTOP.
func (l *testEnv) frozen(ctx context.Context) (rep *report, err error) {
	l.logf("starting three brokers")
	three, err := kafkatest.Open(ctx, kafkatest.Options{Version: kafkatest.Kafka3, Brokers: frozenBrokers, LongSessions: true})
	if err != nil {
		return nil, fmt.Errorf("start cluster: %w", err)
	}
	lost, err := newKafkaCluster(three)
	if err != nil {
		return nil, errors.Join(err, three.Close())
	}
	defer func() { err = errors.Join(err, lost.close()) }()

	rep = newReport(fmt.Sprintf("One `causeway run` process with group sync and config sync. The source has three brokers, "+
		"each of which leads partitions. The command `failover --accept source_reachable --yes` starts %s after SIGSTOP, and "+
		"Kafka elects no other leaders before its end. The reverse direction follows a `promote --reverse`, and has a topic "+
		"that was created afterwards.", frozenBefore))
	figures := newMetricLog()
	defer func() { rep.results = figures.ownTable() }()

	for _, direction := range []string{"forward", "reverse"} {
		var withAll time.Duration
		for brokers := frozenBrokers; brokers > 0; brokers-- {
			took, err := l.failOverFrozen(ctx, frozenCase{
				name:    fmt.Sprint("frozen-", direction, brokers),
				lost:    lost,
				standby: l.target,
				brokers: brokers,
				reverse: direction == "reverse",
			})
			event := fmt.Sprintf("%s, %d of %d frozen", direction, brokers, frozenBrokers)
			if err != nil {
				return rep, fmt.Errorf("%s: %w", event, err)
			}

			figures.note(metric{event: event, name: "seconds", decimals: 2, goal: none}, took.Seconds())
			if brokers == frozenBrokers {
				withAll = took
				continue
			}
			ratio := metric{event: event, name: "ratio to all frozen", decimals: 2, goal: frozenGoal}
			figures.note(ratio, took.Seconds()/withAll.Seconds())
		}
	}
	return rep, nil
}

// failOverFrozen starts a new deployment, and returns the duration of its failover.
func (l *testEnv) failOverFrozen(ctx context.Context, c frozenCase) (took time.Duration, err error) {
	source, target := c.lost, c.standby
	destination := "target"
	if c.reverse {
		source, target = target, source
		destination = "source"
	}
	dir := filepath.Join(l.dir, c.name)
	ports, err := kafkad.FreePorts(1)
	if err = errors.Join(err, os.Mkdir(dir, 0o750), source.createWithGroup(ctx, c.name+"-first", c.name)); err != nil {
		return 0, err
	}

	address := kafkad.Loopback(ports[0])
	file := filepath.Join(dir, "causeway.yaml")
	text := fmt.Sprintf(`route:
  source: {name: source, bootstrap: [%s]}
  target: {name: target, bootstrap: [%s]}
  topics: {include: ["%[3]s-.*"], discover_interval: 2s}
  sync: {groups: {include: [%[3]s]}}
`, strings.Join(source.Bootstrap(), ", "), strings.Join(target.Bootstrap(), ", "), c.name)
	if err = os.WriteFile(file, []byte(text), 0o600); err != nil {
		return 0, err
	}
	mirror, err := launch("causeway", dir, l.measuredBinary(), "run", "--config", file, "--name", c.name, "--listen", address)
	if err != nil {
		return 0, err
	}
	defer func() {
		err = errors.Join(err, mirror.Kill(), c.standby.clean(ctx, c.name, "__causeway-state-"+c.name), os.RemoveAll(dir))
	}()

	causeway := func(args ...string) error {
		out, err := exec.CommandContext(ctx, l.measuredBinary(), append(args, "--api", "http://"+address)...).CombinedOutput()
		if err != nil {
			return fmt.Errorf("causeway %s: %w: %s", args[0], err, out)
		}
		return nil
	}
	awaitHealthy := func() error {
		return untilEvery(ctx, time.Second, l.opts.limit, func() (bool, error) { return true, causeway("status") })
	}
	if err = awaitHealthy(); err != nil {
		return 0, err
	}
	if c.reverse {
		// Only the standby has the SCRAM user of the other benchmarks.
		if err = causeway("promote", "--reverse", "--to", "target", "--accept", "clients_locked_out", "--yes"); err != nil {
			return 0, err
		}
		if err = c.addTopic(ctx, l.opts.limit); err != nil {
			return 0, err
		}
		if err = awaitHealthy(); err != nil {
			return 0, err
		}
	}

	for _, broker := range c.lost.Brokers()[:c.brokers] {
		if err = broker.Pause(); err != nil {
			return 0, err
		}
		defer func() { err = errors.Join(err, broker.Resume()) }() //nolint:gocritic // the brokers stay frozen until the function returns
	}
	backoff.Sleep(ctx, frozenBefore)

	start := time.Now()
	err = causeway("failover", "--to", destination, "--accept", "source_reachable", "--yes")
	return time.Since(start), err
}

// addTopic creates a topic on the active cluster, and waits for its copy.
func (c frozenCase) addTopic(ctx context.Context, limit time.Duration) error {
	topic := c.name + "-later"
	if err := c.lost.createWithGroup(ctx, topic, c.name); err != nil {
		return err
	}
	return until(ctx, limit, func() (bool, error) {
		copies, err := c.standby.topics(ctx, topic)
		return len(copies) > 0, err
	})
}

// createWithGroup creates a topic with one record in each partition, which a group has read.
func (s *kafkaCluster) createWithGroup(ctx context.Context, topic, group string) error {
	if err := s.createTopic(ctx, topic, frozenBrokers, len(s.Brokers())); err != nil {
		return err
	}
	producer, err := kgo.NewClient(kgo.SeedBrokers(s.Bootstrap()...), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	if err != nil {
		return fmt.Errorf("create producer: %w", err)
	}
	defer producer.Close()

	var read kadm.Offsets
	for p := range int32(frozenBrokers) {
		if err = producer.ProduceSync(ctx, &kgo.Record{Topic: topic, Partition: p, Value: []byte("value")}).FirstErr(); err != nil {
			return fmt.Errorf("write to topic %s: %w", topic, err)
		}
		read.AddOffset(topic, p, 1, -1)
	}
	return until(ctx, time.Minute, func() (bool, error) { // the first commit creates the offsets topic
		return true, s.adm.CommitAllOffsets(ctx, group, read)
	})
}
