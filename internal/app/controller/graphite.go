package controller

import (
	"strconv"
	"strings"
	"time"

	"github.com/causeway-mirror/causeway/controller"
	"github.com/causeway-mirror/causeway/internal/graphite"
)

// graphiteMetrics reports the Graphite metrics of uReplicator's controller, under the same names.
type graphiteMetrics struct {
	controller *controller.Controller
	meters     []*graphite.Meter
}

func newGraphiteMetrics(c *controller.Controller, now time.Time) *graphiteMetrics {
	count := func(name string, read func(controller.Counters) int64) *graphite.Meter {
		return graphite.NewMeter(name, now, func() float64 { return float64(read(c.Counters())) })
	}
	return &graphiteMetrics{controller: c, meters: []*graphite.Meter{
		count("worker.rebalance.rate", func(t controller.Counters) int64 { return t.Rebalances }),
		count("offsetMonitor.executed", func(t controller.Counters) int64 { return t.LagRuns }),
	}}
}

// sampleList collects Graphite samples.
type sampleList []graphite.Sample

func (l *sampleList) add(name string, value int) {
	*l = append(*l, graphite.Sample{Name: name, Value: float64(value)})
}

// read returns the current samples. A controller that is not the leader omits the metrics that only the leader has.
func (f *graphiteMetrics) read() []graphite.Sample {
	now := time.Now()
	var all sampleList
	for _, m := range f.meters {
		all = append(all, m.Samples(now)...)
	}
	done := f.controller.Counters()
	const found = "AutoTopicWhitelistManager."
	all.add(found+"numOfAutoWhitelistingRuns", int(done.Discoveries))
	all.add(found+"numWhitelistedTopics", int(done.Adopted))
	all.add(found+"numAutoExpandedTopics", int(done.Expanded))
	all.add(found+"numErrorTopics", int(done.Failed))
	all.add("kafkaAndIdealstatesDiscrepancy.autoExpansion.topics", int(done.Expanded))
	t, err := f.controller.Term()
	if err != nil {
		all.add("leader.counter", 0)
		return all
	}
	all.add("leader.counter", 1)
	f.validation(&all, t)
	f.workers(&all, t)
	f.lag(&all, t)
	return all
}

func (*graphiteMetrics) validation(all *sampleList, t *controller.Term) {
	v := t.Validate()
	all.add("topic.totalNumber", v.Topics)
	all.add("topic.errorNumber", v.ErrorTopics)
	all.add("topic.partitions.totalNumber", v.Partitions)
	all.add("topic.partitions.onlineNumber", v.Online)
	all.add("topic.partitions.offlineNumber", v.Offline)
	all.add("topic.partitions.errorNumber", v.Error)
	for worker, n := range v.Ideal {
		all.add("idealStates.topicPartitions."+worker+".totalNumber", n)
	}
	for worker, n := range v.External {
		all.add("externalView.topicPartitions."+worker+".totalNumber", n)
	}
	const differs = "kafkaAndIdealstatesDiscrepancy."
	d := t.Discrepancy()
	all.add(differs+"missing.topics", d.Missing)
	all.add(differs+"mismatched.topics", len(d.Mismatched))
	all.add(differs+"mismatched.topicPartitions", d.Partitions)
	for topic, diff := range d.Mismatched {
		all.add(differs+"mismatched.topic."+dotless(topic), int(diff))
	}
}

func (*graphiteMetrics) workers(all *sampleList, t *controller.Term) {
	live, idle, draining := 0, 0, 0
	for _, l := range t.Loads() {
		if l.Worker.Live {
			live++
			if len(l.Partitions) == 0 {
				idle++
			}
		}
		if l.Worker.Draining {
			draining++
		}
	}
	all.add("worker.liveInstances", live)
	all.add("worker.idleInstances", idle)
	all.add("worker.blacklistedInstances", draining)
	all.add("worker.blacklistedTopicPartitions", len(t.Blacklisted()))
}

func (*graphiteMetrics) lag(all *sampleList, t *controller.Term) {
	_, missed := t.LagRun()
	all.add("OffsetMonitorFailureCount", missed)
	all.add("NumNoProgressPartitions", len(t.Stalled()))
	for p, sample := range t.Lags() {
		all.add("OffsetMonitorLag."+dotless(p.Topic)+"."+strconv.Itoa(int(p.Partition)), int(max(0, sample.Records)))
	}
}

// dotless replaces the dots in a topic name, because Graphite uses dots as path separators.
func dotless(topic string) string { return strings.ReplaceAll(topic, ".", "_") }
