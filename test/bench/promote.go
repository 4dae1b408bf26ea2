package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/causeway-mirror/causeway/controller/failover"
	"github.com/causeway-mirror/causeway/test/kafkad"
)

const (
	promotePrefix     = "promote-"
	promotePartitions = 10  // of each topic
	promoteRecords    = 100 // in each partition
	// promoteRuns limits the number of runs, because each run creates and deletes all target partitions.
	promoteRuns = 3
)

// promote measures `causeway promote` on a route without lag whose producers have stopped.
func (l *testEnv) promote(ctx context.Context) (rep *report, err error) {
	topics := make([]string, 100)
	if l.opts.quick {
		topics = topics[:5]
	}
	for i := range topics {
		topics[i] = fmt.Sprint(promotePrefix, i)
	}
	defer func() { err = errors.Join(err, l.source.clean(ctx, promotePrefix)) }()
	if err = l.fillForPromote(ctx, topics); err != nil {
		return nil, err
	}
	figures := newMetricLog()
	for run := 0; run < min(l.opts.pairs, promoteRuns) && err == nil; run++ {
		err = l.promoteOnce(ctx, fmt.Sprint("promoted", run), topics, figures)
	}
	rep = newReport(fmt.Sprintf("%d topics with %s partitions, and %[1]d groups that each read one topic. One `causeway run` process, and one broker in each cluster. "+
		"The lag is 0 and the producers have stopped. Every group commits new offsets just before the command. The time is that of the whole command.",
		len(topics), thousands(float64(len(topics)*promotePartitions))))
	rep.results = figures.ownTable()
	return rep, err
}

func (l *testEnv) fillForPromote(ctx context.Context, topics []string) error {
	producer, err := kgo.NewClient(kgo.SeedBrokers(l.source.Bootstrap()...), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	if err != nil {
		return fmt.Errorf("create producer: %w", err)
	}
	defer producer.Close()
	var records []*kgo.Record
	for _, topic := range topics {
		if err = l.source.createTopic(ctx, topic, promotePartitions, 1); err != nil {
			return err
		}
		for n := range int32(promotePartitions * promoteRecords) {
			records = append(records, &kgo.Record{Topic: topic, Partition: n % promotePartitions, Value: fmt.Append(nil, n)})
		}
	}
	return producer.ProduceSync(ctx, records...).FirstErr()
}

// promoteOnce mirrors the topics with a new deployment, and promotes them.
func (l *testEnv) promoteOnce(ctx context.Context, name string, topics []string, figures *metricLog) (err error) {
	dir := filepath.Join(l.dir, name)
	ports, err := kafkad.FreePorts(1)
	if err = errors.Join(err, os.Mkdir(dir, 0o750), l.commitOwnTopics(ctx, name, topics, 1)); err != nil {
		return err
	}
	m := syncedMirror{api: "http://" + kafkad.Loopback(ports[0])}
	m.Program, err = launch("causeway", dir, l.program("causeway"), "run", "--name", name, "--listen", kafkad.Loopback(ports[0]), "--log-level", "warn",
		"--source", strings.Join(l.source.Bootstrap(), ","), "--target", strings.Join(l.target.Bootstrap(), ","),
		"--topics", promotePrefix+".*", "--rename", name+".{topic}", "--groups", name+"-.*")
	if err != nil {
		return err
	}
	defer func() {
		err = errors.Join(err, m.Kill(), l.target.clean(ctx, name+".", "__causeway-state-"+name), os.RemoveAll(dir))
	}()
	want := failover.Totals{Topics: len(topics), Partitions: len(topics) * promotePartitions, Groups: len(topics), ExactGroups: len(topics)}
	err = untilEvery(ctx, time.Second, l.opts.limit, func() (bool, error) {
		var r failover.Readiness
		text, err := m.request(ctx, http.MethodGet, "/api/v1/readiness")
		err = errors.Join(err, json.Unmarshal([]byte(text), &r))
		return r.Totals == want && r.RecoveryPointRecords == 0, err
	})
	if err = errors.Join(err, l.commitOwnTopics(ctx, name, topics, promoteRecords/2)); err != nil {
		return err
	}
	var messages strings.Builder
	command := exec.CommandContext(ctx, l.program("causeway"), "promote", "--yes", "--api", m.api, "-o", "json")
	command.Stderr = &messages
	start := time.Now()
	out, err := command.Output()
	took := time.Since(start)
	var plan failover.Plan
	if err = errors.Join(err, json.Unmarshal(out, &plan)); err != nil || plan.Totals != want {
		return errors.Join(err, fmt.Errorf("promote reported %+v: %s", plan.Totals, &messages))
	}
	for _, step := range plan.Steps {
		l.logf("step %s finished after %s", step.Name, step.Finished.Sub(plan.Started))
	}
	wrong, err := l.wrongOffsets(ctx, name, topics, promoteRecords/2)
	if err != nil {
		return err
	}
	figures.note(metric{event: "promote", name: "seconds", decimals: 2, goal: 5}, took.Seconds())
	figures.note(metric{event: "promote", name: "wrong group offsets on the target"}, float64(wrong))
	return nil
}

// commitOwnTopics commits an offset in every partition of each topic, for the group PREFIX-TOPIC.
func (l *testEnv) commitOwnTopics(ctx context.Context, prefix string, topics []string, offset int64) error {
	for _, topic := range topics {
		var offsets kadm.Offsets
		for p := range int32(promotePartitions) {
			offsets.AddOffset(topic, p, offset, -1)
		}
		err := until(ctx, time.Minute, func() (bool, error) { // the first commit creates the offsets topic
			return true, l.source.adm.CommitAllOffsets(ctx, prefix+"-"+topic, offsets)
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// wrongOffsets counts the target partitions in which the group of the topic does not have the wanted offset.
func (l *testEnv) wrongOffsets(ctx context.Context, prefix string, topics []string, want int64) (wrong int, err error) {
	for _, topic := range topics {
		offsets, err := l.target.adm.FetchOffsets(ctx, prefix+"-"+topic)
		if err != nil {
			return 0, fmt.Errorf("fetch the offsets of a group: %w", err)
		}
		for p := range int32(promotePartitions) {
			if offsets[prefix+"."+topic][p].At != want {
				wrong++
			}
		}
	}
	return wrong, nil
}
