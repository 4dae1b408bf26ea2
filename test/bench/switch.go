package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/causeway-mirror/causeway/controller/cutover"
	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
	st "github.com/causeway-mirror/causeway/test/kit/switchtest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

const (
	switchPartitions = 100
	costPartitions   = 8

	// Without these limits on the request rate, the brokers use both cores of a small machine, and the clients pause for
	// seconds without any switch. librdkafka sends a request for each partition.
	switchLinger         = 100 * time.Millisecond
	librdkafkaPartitions = 10
)

// switchRoute is a route with one topic, which has the name of the route's deployment.
type switchRoute struct {
	st.Deployment

	upstreams []string // the flags of a gateway
	moves     int      // the number of promotions so far
}

// openSwitchRoute creates the topic and starts a mirror from the first cluster to the second.
// The caller must close the route, also after an error.
func (l *testEnv) openSwitchRoute(
	ctx context.Context, program, name string, partitions int, clusters [2]*kafkaCluster,
) (*switchRoute, error) {
	source := clusters[0]
	from := source.Bootstrap()[0]
	to := clusters[1].Bootstrap()[0]
	r := &switchRoute{
		Program: program, Dir: filepath.Join(l.dir, name),
		upstreams: []string{"--upstream", from, "--target-upstream", to},
	}
	if err := source.createTopic(ctx, name, partitions, 1); err != nil {
		return r, err
	}
	err := r.StartMirror(ctx, "--name", name, "--source", from, "--target", to, "--topics", name, "--groups", name+"-.*")
	return r, err
}

// run runs a command against the mirror's API, and returns its standard output, also after an error.
func (r *switchRoute) run(ctx context.Context, args ...string) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, testkit.Timeout)
	defer cancel()
	var stderr strings.Builder
	cmd := exec.CommandContext(ctx, r.Program, append(args, "--api", r.API)...)
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		err = fmt.Errorf("causeway %s: %w\n%s%.6000s", strings.Join(args, " "), err, &stderr, out)
	}
	return out, err
}

// promoteRoute waits for the mirror to catch up, moves the clients, and logs the time of each step.
func (l *testEnv) promoteRoute(ctx context.Context, r *switchRoute, flags ...string) error {
	if _, err := r.run(ctx, "wait"); err != nil {
		return err
	}
	var plan cutover.Plan
	to := []string{"target", "source"}[r.moves%2]
	out, err := r.run(ctx, append([]string{"promote", "--to", to, "--yes", "-o", "json"}, flags...)...)
	if err = errors.Join(err, json.Unmarshal(out, &plan)); err != nil {
		return err
	}
	r.moves++
	for _, step := range plan.Steps {
		l.logf("step %s finished after %s", step.Name, step.Finished.Sub(plan.Started))
	}
	return nil
}

// switchPauses measures how long running clients pause during `promote --reverse`.
func (l *testEnv) switchPauses(ctx context.Context) (rep *report, err error) {
	source, errSource := openClusterOf(ctx, kafkatest.Kafka4, 1) // for KIP-848
	target, errTarget := openClusterOf(ctx, kafkatest.Kafka4, 1)
	defer func() { err = errors.Join(err, source.close(), target.close()) }()
	if err = errors.Join(errSource, errTarget); err != nil {
		return nil, err
	}
	r, err := l.openSwitchRoute(ctx, l.program("causeway"), "switch", switchPartitions, [2]*kafkaCluster{source, target})
	defer func() { err = errors.Join(err, r.Close()) }()
	if err != nil {
		return nil, err
	}
	bootstrap, err := r.StartBalanced(ctx, r.upstreams...)
	apps := &st.Applications{Dir: r.Dir}
	figures := newMetricLog()
	rate := int(l.records(5000, 500))
	defer apps.Close()
	start := func(library, kind string, partitions, rate int) {
		err = errors.Join(err, apps.Start(ctx, &st.Client{
			Name: "switch-" + library + "-" + kind, Library: library, Kind: kind, Bootstrap: bootstrap,
			Topics: []string{"switch"}, Partitions: partitions, Rate: rate, Linger: switchLinger, FetchWait: switchLinger,
		}))
	}
	measure := func(event string, heartbeat time.Duration) {
		for i := 0; i < min(l.opts.pairs, promoteRuns) && err == nil; i++ {
			var pauses map[*st.Client]time.Duration
			if pauses, err = l.switchOnce(ctx, r, apps); err != nil {
				return
			}
			for _, c := range apps.Clients {
				m := metric{event: event, name: c.Library + " " + c.Kind + ", pause in seconds", decimals: 2, goal: heartbeat.Seconds() + 5}
				if c.Produces() {
					m.goal = 2
				}
				figures.note(m, pauses[c].Seconds())
			}
		}
	}
	start(st.Franz, st.Idempotent, switchPartitions, rate*49/100)
	start(st.Java4, st.Idempotent, switchPartitions, rate*49/100)
	start(st.Librdkafka, st.Idempotent, librdkafkaPartitions, rate*2/100)
	start(st.Java4, st.Eager, switchPartitions, 0)
	start(st.Franz, st.Cooperative, switchPartitions, 0)
	warmUp := 90 * time.Second // the JVMs compile their code
	if l.opts.quick {
		warmUp /= 6
	}
	err = errors.Join(err, pause(ctx, warmUp))
	for _, c := range apps.Clients {
		figures.note(metric{event: "no switch", name: "each client, pause in seconds", decimals: 2, goal: none},
			apps.History(c).LongestPause(time.Now().Add(-warmUp/6), time.Now(), c.Partitions).Seconds())
	}
	measure("classic groups", 3*time.Second)
	start(st.Java4, st.KIP848, switchPartitions, 0)
	measure("with a KIP-848 group", 5*time.Second)
	rep = newReport(fmt.Sprintf("%d partitions, %s records/s of about 30 bytes, two gateways behind a TCP load balancer, and one Kafka %s broker in each cluster. "+
		"Java and franz-go have `linger.ms=%d`, and librdkafka writes 2 %% of the records to %d of the partitions. "+
		"A pause is the longest time without an acknowledged or consumed record in any one partition. "+
		"The heartbeat intervals (3 s, and 5 s with KIP-848) and `group.initial.rebalance.delay.ms` (3 s) are Kafka's defaults. "+
		"All groups wait for the slowest member, so their goal is the longest heartbeat interval plus 5 s.",
		switchPartitions, thousands(float64(rate)), kafkatest.Kafka4, switchLinger.Milliseconds(), librdkafkaPartitions))
	rep.results = figures.ownTable()
	return rep, err
}

func (l *testEnv) switchOnce(ctx context.Context, r *switchRoute, apps *st.Applications) (map[*st.Client]time.Duration, error) {
	if err := apps.AwaitProgress(ctx, apps.Clients); err != nil {
		return nil, err
	}
	start, pauses := time.Now(), map[*st.Client]time.Duration{}
	err := errors.Join(l.promoteRoute(ctx, r, "--reverse"), apps.AwaitProgress(ctx, apps.Clients))
	for _, c := range apps.Clients {
		pauses[c] = apps.History(c).LongestPause(start, time.Now(), c.Partitions)
		l.logf("%s paused for %s", c.Name, pauses[c])
	}
	return pauses, err
}

// gatewayCost holds the results of all runs through one gateway.
type gatewayCost struct {
	produce, fetch, single []float64 // MB per CPU second
	latency                []float64 // the median of each run, in milliseconds
}

// switchCost compares a gateway that follows a route with a plain gateway. With -baseline, it compares that gateway with
// the same kind of gateway of the other build.
func (l *testEnv) switchCost(ctx context.Context) (*report, error) {
	reference := "a plain gateway"
	goal := "≥ 0.8"
	if l.opts.baseline != "" {
		reference = "such a gateway of `" + filepath.Base(l.opts.baseline) + "`"
		goal = "≥ 0.9"
	}
	rep := newReport(fmt.Sprintf("A gateway that follows a route takes turns with the reference, %s, in front of the same broker. "+
		"franz-go produces and then fetches uncompressed records of %d bytes in 16 KB batches and %d partitions. "+
		"It then sends single records, each when the consumer has received the previous one. That latency includes two passes through the gateway. "+
		"Only the gateway's CPU time is counted.", reference, valueSize, costPartitions))
	rep.results = table{head: []string{"case", "measurement", "reference", "gateway", "gateway / reference", "goal"}}
	for _, when := range []string{"before", "after"} {
		costs, err := l.compareGateways(ctx, when)
		if err != nil {
			return rep, err
		}
		add := func(name, goal string, decimals int, reference, measured []float64) {
			rep.results.add(when+" a switch", name, decimal(median(reference), decimals), decimal(median(measured), decimals),
				ratios(measured, reference).String(), goal)
		}
		add("Produce, MB per CPU s", goal, 0, costs[0].produce, costs[1].produce)
		add("Fetch, MB per CPU s", goal, 0, costs[0].fetch, costs[1].fetch)
		add("single records, MB per CPU s", goal, 1, costs[0].single, costs[1].single)
		add("single records, p50 ms", "≤ reference + 1 ms", 2, costs[0].latency, costs[1].latency)
	}
	return rep, nil
}

// costCandidate is a gateway with its own route and topic.
type costCandidate struct {
	route   *switchRoute
	plain   st.Deployment // runs a gateway that does not follow the route
	gateway *st.Gateway
	topic   string
}

// compareGateways returns the costs of the reference and of the gateway of this build.
func (l *testEnv) compareGateways(ctx context.Context, when string) (costs [2]gatewayCost, err error) {
	programs := [2]string{cmp.Or(l.opts.baseline, l.program("causeway")), l.program("causeway")}
	var candidates []*costCandidate
	defer func() {
		for _, c := range candidates {
			err = errors.Join(err, c.route.Close(), c.plain.Close())
			err = errors.Join(err, l.source.clean(ctx, c.topic), l.target.clean(ctx, c.topic, "__causeway-state-"+c.topic))
		}
	}()

	for i, program := range programs {
		c := &costCandidate{topic: fmt.Sprint("cost-", when, i)}
		c.route, err = l.openSwitchRoute(ctx, program, c.topic, costPartitions, [2]*kafkaCluster{l.source, l.target})
		candidates = append(candidates, c)
		if err != nil {
			return costs, err
		}
		plain := i == 0 && l.opts.baseline == ""
		if c.gateway, err = l.prepareGateway(ctx, c, plain, when == "after"); err != nil {
			return costs, err
		}
		if err = l.measureGateway(ctx, c.gateway, c.topic, &gatewayCost{}); err != nil { // warms up the broker
			return costs, err
		}
	}

	for run := 0; run < 2*l.opts.pairs && err == nil; run++ {
		i := (run + 1) / 2 % 2 // each gateway is the first in every second pair
		err = l.measureGateway(ctx, candidates[i].gateway, candidates[i].topic, &costs[i])
	}
	return costs, err
}

// prepareGateway starts a gateway, and promotes or pauses its topic, so that the mirror copies nothing during the runs.
func (l *testEnv) prepareGateway(ctx context.Context, c *costCandidate, plain, promoted bool) (*st.Gateway, error) {
	deployment := &c.route.Deployment
	flags := c.route.upstreams
	if plain {
		active := l.source
		if promoted {
			active = l.target
		}
		c.plain = st.Deployment{Program: c.route.Program, Dir: filepath.Join(c.route.Dir, "plain")}
		deployment = &c.plain
		flags = []string{"--upstream", active.Bootstrap()[0]}
	}
	gateway, err := deployment.StartGateway(ctx, flags...)
	if err != nil {
		return nil, err
	}

	if promoted {
		return gateway, l.promoteRoute(ctx, c.route)
	}
	if _, err = c.route.run(ctx, "wait"); err != nil {
		return nil, err
	}
	_, err = c.route.run(ctx, "topics", "pause", c.topic)
	return gateway, err
}

func (l *testEnv) measureGateway(ctx context.Context, g *st.Gateway, topic string, cost *gatewayCost) error {
	ctx, cancel := context.WithTimeout(ctx, l.opts.limit)
	defer cancel()
	cl, err := kgo.NewClient(kgo.SeedBrokers(g.Bootstrap), kgo.DefaultProduceTopic(topic), kgo.RecordPartitioner(kgo.RoundRobinPartitioner()),
		kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.ProducerBatchMaxBytes(16<<10), kgo.ProducerLinger(0), kgo.MetadataMinAge(100*time.Millisecond))
	if err != nil {
		return fmt.Errorf("create client: %w", err)
	}
	defer cl.Close()
	ends, err := kadm.NewClient(cl).ListEndOffsets(ctx, topic)
	records, value := int(l.records(400_000, 50_000)), make([]byte, valueSize)
	produce := func(n int) {
		first := kgo.AbortingFirstErrPromise(cl)
		for range n {
			cl.Produce(ctx, &kgo.Record{Value: value}, first.Promise())
		}
		err = errors.Join(err, first.Err())
	}
	fetch := func(n int) {
		for n > 0 && err == nil {
			fetches := cl.PollFetches(ctx)
			n, err = n-fetches.NumRecords(), fetches.Err()
		}
	}
	measure := func(into *[]float64, n int, work func(n int)) {
		before, errBefore := usageOf(g.Pid())
		work(n)
		after, errAfter := usageOf(g.Pid())
		*into, err = append(*into, float64(n)*valueSize/1e6/(after.cpu-before.cpu)), errors.Join(err, errBefore, errAfter)
	}
	measure(&cost.produce, records, produce)
	cl.AddConsumePartitions(ends.KOffsets())
	measure(&cost.fetch, records, fetch)
	measure(&cost.single, records/100, func(n int) {
		var delays []float64
		for len(delays) < n && err == nil {
			start := time.Now()
			produce(1)
			fetch(1)
			delays = append(delays, time.Since(start).Seconds()*1000)
		}
		cost.latency = append(cost.latency, median(delays))
	})
	return err
}
