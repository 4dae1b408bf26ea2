package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/causeway-mirror/causeway/controller/cutover"
	"github.com/causeway-mirror/causeway/test/kit/kafkad"
	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
)

const (
	promotePrefix     = "promote-"
	promotePartitions = 10  // of each topic
	promoteRecords    = 100 // in each partition
	// promoteRuns limits the number of runs, because each run creates and deletes all target partitions.
	promoteRuns = 3
)

// cutoverCase is a cutover command in one situation.
type cutoverCase struct {
	event string
	kind  cutover.Kind
	goal  float64                // in seconds
	lose  func(*kafkatest.Proxy) // cuts the link to the source; nil if the source stays up
	// crash replaces the process when the source is lost. The killed worker cannot confirm its stop, so it is fenced.
	crash bool
}

func cutoverCases() []cutoverCase {
	return []cutoverCase{
		{event: "promote", kind: cutover.Promote, goal: 5},
		{event: "failover", kind: cutover.Failover, goal: 5, lose: (*kafkatest.Proxy).Refuse},
		{event: "failover with a fence", kind: cutover.Failover, goal: 5, lose: (*kafkatest.Proxy).Refuse, crash: true},
		{event: "failover, source hangs", kind: cutover.Failover, goal: 15, lose: (*kafkatest.Proxy).Blackhole},
	}
}

// promote measures `causeway promote` and `causeway failover` on a route without lag whose producers have stopped.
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
	for run := range min(l.opts.pairs, promoteRuns) {
		for i, c := range cutoverCases() {
			if err == nil {
				err = l.cutOverOnce(ctx, c, fmt.Sprintf("promoted%dx%d", run, i), topics, figures)
			}
		}
	}
	rep = newReport(fmt.Sprintf("%d topics with %s partitions, and %[1]d groups that each read one topic. "+
		"One `causeway run` process, and one broker in each cluster. "+
		"The lag is 0 and the producers have stopped. Every group commits new offsets just before the command. The time is that of the whole command. "+
		"Before a failover, these offsets are synced, and then the source refuses connections or stops responding. "+
		"For the fence, the process is also killed, and the command starts when a new process leads.",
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

// cutOverOnce mirrors the topics with a new deployment, and measures one cutover.
func (l *testEnv) cutOverOnce(ctx context.Context, c cutoverCase, name string, topics []string, figures *metricLog) (err error) {
	dir := filepath.Join(l.dir, name)
	ports, err := kafkad.FreePorts(1)
	if err = errors.Join(err, os.Mkdir(dir, 0o750), l.commitOwnTopics(ctx, name, topics, 1)); err != nil {
		return err
	}
	m, link := syncedMirror{api: "http://" + kafkad.Loopback(ports[0])}, l.source.Broker(0).Proxy()
	m.Process, err = launch("causeway", dir, l.program("causeway"), "run", "--name", name, "--listen", kafkad.Loopback(ports[0]), "--log-level", "warn",
		"--source", strings.Join(l.source.ProxyBootstrap(), ","), "--target", strings.Join(l.target.Bootstrap(), ","),
		"--topics", promotePrefix+".*", "--rename", name+".{topic}", "--groups", name+"-.*")
	if err != nil {
		return err
	}
	defer func() {
		err = errors.Join(err, m.Kill(), link.Heal(), l.target.clean(ctx, name+".", "__causeway-state-"+name), os.RemoveAll(dir))
		groups := make([]string, len(topics))
		for i, topic := range topics {
			groups[i] = name + "-" + topic
		}
		_, deleteErr := l.source.adm.DeleteGroups(ctx, groups...) // the next route does not select them, so they would block its promote
		err = errors.Join(err, deleteErr)
	}()
	want := cutover.Totals{Topics: len(topics), Partitions: len(topics) * promotePartitions, Groups: len(topics), ExactGroups: len(topics)}
	err = untilEvery(ctx, time.Second, l.opts.limit, func() (bool, error) {
		var r cutover.Readiness
		text, err := m.request(ctx, http.MethodGet, "/api/v1/readiness")
		err = errors.Join(err, json.Unmarshal([]byte(text), &r))
		r.Totals.RecoveryPoint = time.Time{}
		return reflect.DeepEqual(r.Totals, want), err
	})
	if err = errors.Join(err, l.commitOwnTopics(ctx, name, topics, promoteRecords/2)); err == nil && c.lose != nil {
		// Without the source, it is unknown whether the logs have grown and whether the groups have advanced.
		want.Missing = -1
		want.UnknownPartitions = want.Partitions
		want.ExactGroups = 0
		want.Repeats = -1
		err = l.loseSource(ctx, c, m, name+"-"+topics[0])
	}
	if err != nil {
		return err
	}
	took, err := l.timeCutover(ctx, c, m, want)
	if err != nil {
		return fmt.Errorf("%s: %w", c.event, err)
	}
	wrong, err := l.wrongOffsets(ctx, name, topics, promoteRecords/2)
	if err != nil {
		return err
	}
	figures.note(metric{event: c.event, name: "seconds", decimals: 2, goal: c.goal}, took.Seconds())
	figures.note(metric{event: c.event, name: "wrong group offsets on the target"}, float64(wrong))
	return nil
}

// loseSource runs a last round of group sync, for which it needs the name of any synced group, and cuts the link to the source.
func (l *testEnv) loseSource(ctx context.Context, c cutoverCase, m syncedMirror, group string) error {
	_, err := m.request(ctx, http.MethodPost, "/api/v1/groups/"+group+"/sync")
	c.lose(l.source.Broker(0).Proxy())
	if err != nil || !c.crash {
		return err
	}
	if err = errors.Join(m.Kill(), m.Launch()); err != nil {
		return err
	}
	return until(ctx, l.opts.limit, func() (bool, error) {
		_, err := m.request(ctx, http.MethodGet, "/api/v1/cutovers")
		return true, err
	})
}

// timeCutover runs the command, checks its report, and logs the time of each step.
func (l *testEnv) timeCutover(ctx context.Context, c cutoverCase, m syncedMirror, want cutover.Totals) (time.Duration, error) {
	var messages strings.Builder
	command := exec.CommandContext(ctx, l.program("causeway"), string(c.kind), "--yes", "--api", m.api, "-o", "json")
	command.Stderr = &messages
	start := time.Now()
	out, err := command.Output()
	took := time.Since(start)
	var plan cutover.Plan
	err = errors.Join(err, json.Unmarshal(out, &plan))
	want.RecoveryPoint = plan.Totals.RecoveryPoint
	want.RepeatsAtMost = plan.Totals.RepeatsAtMost
	if err != nil || !reflect.DeepEqual(plan.Totals, want) {
		return 0, errors.Join(err, fmt.Errorf("the command reported %+v: %s", plan.Totals, &messages))
	}
	l.logf("%s: the checks took %s", c.event, plan.Started.Sub(start))
	for _, step := range plan.Steps {
		l.logf("%s: step %s finished after %s", c.event, step.Name, step.Finished.Sub(start))
	}
	targets, end := map[string]bool{}, int64(promoteRecords)
	for i := range plan.Partitions {
		targets[plan.Partitions[i].TargetTopic] = true
	}
	if c.crash { // the fence takes one offset
		end++
	}
	ends, err := l.target.adm.ListEndOffsets(ctx, slices.Collect(maps.Keys(targets))...)
	ends.Each(func(o kadm.ListedOffset) {
		if err == nil && o.Offset != end {
			err = fmt.Errorf("target partition %s-%d ends at offset %d instead of %d", o.Topic, o.Partition, o.Offset, end)
		}
	})
	return took, err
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
