package main

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"os"
	"strconv"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/causeway-mirror/causeway/test/kit/kafkad"
)

const (
	latencyRate = 5000 // records per second
	// The warm-up is excluded from the measurement. A mirror that runs in a JVM needs longer to compile its hot paths.
	latencyWarmUp = 10 * time.Second
	jvmWarmUp     = 45 * time.Second
	// latencyArrival is how long to wait for the last records of a measurement to reach the target.
	latencyArrival = 15 * time.Second
	// transactionalProducers share a load with transactions. They have separate partitions, and commit at different times.
	transactionalProducers = 10
)

// steadyLoad describes a producer that writes latencyRate records per second, round-robin over the partitions.
type steadyLoad struct {
	// warmUp, if set, is for all mirrors. A broker is slow for a while after it has created thousands of partitions.
	warmUp     time.Duration
	partitions int
	value      int           // size of a record's value, in bytes
	linger     time.Duration // the producer's linger.ms
	length     time.Duration // measurement period, after the warm-up
	commits    int           // transactions per second in each partition; 0 disables transactions
	roundTrip  time.Duration // if set, the mirror connects to the target through a proxy, which the caller delays
}

func (s steadyLoad) producers() int {
	if s.commits > 0 {
		return transactionalProducers
	}
	return 1
}

// lightLoad has few partitions and a producer that sends every record at once.
func lightLoad(length time.Duration) steadyLoad {
	return steadyLoad{partitions: 8, value: 200, length: length}
}

// latency measures the time from producing a record to consuming it from the target, under a light steady load. A
// consumer of the source is the baseline.
func (l *testEnv) latency(ctx context.Context) (*report, error) {
	return l.measureLatency(ctx, lightLoad(30*time.Second), candidate{name: "source"}, l.floor("floor", "-follow"), l.causeway("causeway", "", "--start", "latest"), l.mirrorMaker())
}

// measureLatency measures the latency and the CPU use of each compared mirror under a steady load.
func (l *testEnv) measureLatency(ctx context.Context, load steadyLoad, candidates ...candidate) (*report, error) {
	if l.opts.quick {
		load.length = 5 * time.Second
	}
	rep := &report{
		about: fmt.Sprintf("%d records/s of %d bytes in %d partitions, lz4, a producer linger of %v, one replica. Each run lasts %v, after a warm-up of %v (%v for `mm2`). "+
			"Latency is measured from the produce call until a consumer receives the record. CPU use is in percent of one core; that of the brokers includes the work for this producer and consumer. Each value is the median over all runs.",
			latencyRate, load.value, load.partitions, load.linger, load.length, max(load.warmUp, latencyWarmUp), jvmWarmUp),
		results: table{head: []string{"case", "mirror", "p50 ms", "p99 ms", "p99.9 ms", "max ms", "mirror CPU", "source broker CPU", "target broker CPU", "resident MB", "runs", "remarks"}},
		ratios:  table{head: []string{"case", "ratio", "p99", "mirror CPU", "source broker CPU", "target broker CPU"}},
	}
	results := map[string][]delays{}
	if !l.opts.quick { // the first run of all would also pay for the just-in-time compilation in the brokers
		warm := l.causeway("warm-up", "", "--linger", "0")
		if candidates[0].identical { // the brokers also need the long warm-up of a JVM for transactions and markers
			warm = candidates[0]
			warm.jvm = true
		}
		l.delay(ctx, warm, load)
	}
	var err error
	for round := range l.opts.pairs {
		for i := range candidates {
			e := candidates[(round+i)%len(candidates)]
			d := l.delay(ctx, e, load)
			l.logf("round %d, %s: p50 %s ms, p99 %s ms, CPU of the mirror %s %%, source %s %%, target %s %% %s", round+1, e.name,
				decimal(d.p50, 1), decimal(d.p99, 1), decimal(d.mirrorLoad(), 1), decimal(d.sourceLoad(), 1), decimal(d.targetLoad(), 1), d.note)
			results[e.name] = append(results[e.name], d)
		}
		if err = ctx.Err(); err != nil {
			break
		}
	}
	name := fmt.Sprintf("%d/s", latencyRate)
	for _, e := range candidates {
		rep.addDelays(name, e.name, results[e.name])
	}
	if ours, theirs := results["causeway"], results["mm2"]; len(ours) > 0 && len(theirs) > 0 {
		ratio := func(metric func(delays) float64) string {
			return ratios(column(ours, metric), column(theirs, metric)).String()
		}
		rep.ratios.add(name, "causeway / mm2", ratio(func(d delays) float64 { return d.p99 }), ratio(delays.mirrorLoad), ratio(delays.sourceLoad), ratio(delays.targetLoad))
	}
	return rep, err
}

// delays holds the results of one latency measurement, in milliseconds. Missing values are NaN.
type delays struct {
	p50, p99, p999, largest float64
	result
}

// mirrorLoad, sourceLoad and targetLoad return the CPU use in percent of one core.
func (d delays) mirrorLoad() float64 { return 100 * d.rate / d.perCPU }
func (d delays) sourceLoad() float64 { return 100 * d.rate * d.sourceCost / 1e6 }
func (d delays) targetLoad() float64 { return 100 * d.rate * d.targetCost / 1e6 }

// column returns one value for each run.
func column(all []delays, metric func(delays) float64) []float64 {
	var values []float64
	for _, d := range all {
		values = append(values, metric(d))
	}
	return values
}

func (r *report) addDelays(name, candidate string, all []delays) {
	pick := func(metric func(delays) float64) float64 { return median(known(column(all, metric))) }
	var results []result
	for _, d := range all {
		results = append(results, d.result)
	}
	r.results.add(name, candidate,
		decimal(pick(func(d delays) float64 { return d.p50 }), 1), decimal(pick(func(d delays) float64 { return d.p99 }), 1),
		decimal(pick(func(d delays) float64 { return d.p999 }), 1), decimal(pick(func(d delays) float64 { return d.largest }), 1),
		decimal(pick(delays.mirrorLoad), 1), decimal(pick(delays.sourceLoad), 1), decimal(pick(delays.targetLoad), 1),
		thousands(pick(func(d delays) float64 { return d.resident })), strconv.Itoa(len(all)), notes(results))
}

func noDelays(err error) delays {
	return delays{math.NaN(), math.NaN(), math.NaN(), math.NaN(), failed(err)}
}

// delay measures the latency of one mirror on a new topic. If the candidate has no start function, delay measures the
// latency of consuming directly from the source.
func (l *testEnv) delay(ctx context.Context, e candidate, load steadyLoad) delays {
	t, err := l.newJobRun(l.job("latency", load.partitions, "lz4", 0))
	if err != nil {
		return noDelays(err)
	}
	t.topic = "latency-" + t.name
	d := l.delayed(ctx, t, e, load)
	err = errors.Join(l.source.clean(ctx, t.topic, "mm2-"), l.target.clean(ctx, t.targetTopic(), "mm2-"), os.RemoveAll(t.dir))
	if err != nil && d.note == "" {
		d.note = "cleanup failed: " + err.Error()
	}
	return d
}

func (l *testEnv) delayed(ctx context.Context, t jobRun, e candidate, load steadyLoad) delays {
	if err := l.source.createTopic(ctx, t.topic, t.partitions, 1); err != nil {
		return noDelays(err)
	}
	s := stopwatch{from: t.from, at: t.from, topic: t.topic, read: t.topic, load: load, warmUp: max(load.warmUp, latencyWarmUp)}
	if e.jvm && !l.opts.quick {
		s.warmUp = jvmWarmUp
	}
	var mirror *kafkad.Process
	if e.start != nil {
		if err := l.target.createTopic(ctx, t.targetTopic(), t.partitions, 1); err != nil {
			return noDelays(err)
		}
		s.at, s.read = t.to, t.targetTopic()
		if load.roundTrip > 0 {
			t.to = l.target.ProxyBootstrap()
		}
		var err error
		if mirror, err = e.start(t); err != nil {
			return noDelays(err)
		}
		defer func() { _ = mirror.Kill() }() // it may have exited already
	}
	ctx, cancel := context.WithTimeout(ctx, l.opts.limit)
	defer cancel()
	d, err := s.run(ctx, processes{mirror: mirror, source: l.source, target: l.target})
	if err == nil && e.identical {
		err = until(ctx, latencyArrival, func() (bool, error) { return true, l.checkOffsets(ctx, t) })
	}
	if mirror != nil && !mirror.Running() {
		err = errors.Join(errors.New("the process exited unexpectedly: "+lastLine(mirror.Log())), err)
	}
	if err != nil {
		return noDelays(err)
	}
	return d
}

// stopwatch produces timestamped records to one cluster and consumes them from another.
type stopwatch struct {
	from, at    []string // bootstrap addresses to write to and read from
	topic, read string
	load        steadyLoad
	warmUp      time.Duration
}

// run waits for the first record, to exclude the mirror's startup, and then measures. The mirror's resource use covers
// only the measurement period.
func (s stopwatch) run(ctx context.Context, p processes) (delays, error) {
	consumer, err := kgo.NewClient(kgo.SeedBrokers(s.at...), kgo.ConsumeTopics(s.read), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	if err != nil {
		return delays{}, fmt.Errorf("create consumer: %w", err)
	}
	defer consumer.Close()
	in := &arrivals{}
	ctx, cancel := context.WithCancelCause(ctx)
	var wg sync.WaitGroup
	defer wg.Wait()
	defer cancel(nil)
	wg.Go(func() { in.collect(ctx, consumer, cancel) })
	for n := range s.load.producers() {
		wg.Go(func() { cancel(s.send(ctx, n, in, cancel)) })
	}
	if err := until(ctx, time.Minute, func() (bool, error) { return in.count() > 0, context.Cause(ctx) }); err != nil {
		return delays{}, fmt.Errorf("wait for the first record: %w", err)
	}
	before, after, err := s.window(ctx, p)
	if err != nil {
		return delays{}, err
	}
	var d delays
	err = until(ctx, latencyArrival, func() (bool, error) { // the last records may still be in flight
		var missed error
		d, missed = in.delays(before, after)
		return missed == nil, errors.Join(missed, context.Cause(ctx))
	})
	return d, err
}

// window waits until the warm-up and then the measurement period have passed. It returns resource usage samples from
// the start and the end of the measurement period.
func (s stopwatch) window(ctx context.Context, p processes) (before, after sample, err error) {
	if err := pause(ctx, s.warmUp); err != nil {
		return before, after, err
	}
	if before, err = p.sample(); err != nil {
		return before, after, err
	}
	if err := pause(ctx, s.load.length); err != nil {
		return before, after, err
	}
	after, err = p.sample()
	return before, after, err
}

// send produces the share of the nth producer until ctx is canceled. Each value has its send time, and then text that
// compresses about as well as JSON events.
func (s stopwatch) send(ctx context.Context, n int, a *arrivals, fail context.CancelCauseFunc) error {
	options := []kgo.Opt{
		kgo.SeedBrokers(s.from...), kgo.DefaultProduceTopic(s.topic), kgo.ProducerLinger(s.load.linger),
		kgo.ProducerBatchCompression(kgo.Lz4Compression()), kgo.RecordPartitioner(kgo.ManualPartitioner()),
	}
	if s.load.commits > 0 {
		options = append(options, kgo.TransactionalID(fmt.Sprint(s.topic, "-", n)))
	}
	producer, err := kgo.NewClient(options...)
	if err != nil {
		return fmt.Errorf("create producer: %w", err)
	}
	defer producer.Close()
	const every = time.Second / latencyRate
	startTime := time.Now()
	size := s.load.value
	producers := s.load.producers()
	open := -1
	for i := n; ctx.Err() == nil; i += producers {
		if wait := time.Until(startTime.Add(time.Duration(i) * every)); wait > 0 && pause(ctx, wait) != nil {
			break
		}
		if due := (i*s.load.commits + n*latencyRate/producers) / latencyRate; s.load.commits > 0 && due > open {
			open = due
			if err := errors.Join(producer.Flush(ctx), producer.EndTransaction(ctx, kgo.TryCommit), producer.BeginTransaction()); err != nil {
				return fmt.Errorf("commit: %w", err)
			}
		}
		value := make([]byte, 8, size+32)
		for len(value) < size {
			value = append(strconv.AppendInt(append(value, `"field":"value-`...), rand.Int64N(1e9), 10), `",`...)
		}
		value = value[:size]
		now := time.Now().UnixNano()
		binary.BigEndian.PutUint64(value, uint64(now))
		a.mu.Lock()
		a.sent = append(a.sent, now)
		a.mu.Unlock()
		producer.Produce(ctx, &kgo.Record{Partition: int32(i % s.load.partitions), Value: value}, func(_ *kgo.Record, err error) {
			if err != nil && ctx.Err() == nil {
				fail(fmt.Errorf("produce: %w", err))
			}
		})
	}
	return ctx.Err()
}

// arrivals records when each record was sent and received.
type arrivals struct {
	mu   sync.Mutex
	sent []int64   // guarded by mu; Unix nanoseconds
	all  []arrival // guarded by mu
}

type arrival struct{ sent, received int64 } // in Unix nanoseconds

func (a *arrivals) collect(ctx context.Context, consumer *kgo.Client, fail context.CancelCauseFunc) {
	for ctx.Err() == nil {
		fetches := consumer.PollFetches(ctx)
		now := time.Now().UnixNano()
		if err := fetches.Err(); err != nil {
			if ctx.Err() == nil {
				fail(fmt.Errorf("consume: %w", err))
			}
			return
		}
		a.mu.Lock()
		fetches.EachRecord(func(r *kgo.Record) {
			a.all = append(a.all, arrival{int64(binary.BigEndian.Uint64(r.Value)), now})
		})
		a.mu.Unlock()
	}
}

func (a *arrivals) count() int {
	a.mu.Lock()
	defer a.mu.Unlock()
	return len(a.all)
}

// delays summarizes the latencies of the records sent during the measurement period. It returns an error if any of
// these records has not arrived, because omitting late records would understate the latency.
func (a *arrivals) delays(before, after sample) (delays, error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	within := func(sent int64) bool { return sent >= before.at.UnixNano() && sent < after.at.UnixNano() }
	sent := 0
	for _, at := range a.sent {
		if within(at) {
			sent++
		}
	}
	var ms []float64
	for _, r := range a.all {
		if within(r.sent) {
			ms = append(ms, float64(r.received-r.sent)/1e6)
		}
	}
	if len(ms) < sent {
		return delays{}, fmt.Errorf("only %d of %d records arrived", len(ms), sent)
	}
	after.records = int64(len(ms))
	d := delays{quantile(ms, 0.5), quantile(ms, 0.99), quantile(ms, 0.999), quantile(ms, 1), between(before, after)}
	if float64(sent) < 0.95*latencyRate*after.at.Sub(before.at).Seconds() {
		d.note = fmt.Sprintf("the producer reached only %s records/s", thousands(d.rate))
	}
	return d, nil
}

// pause sleeps for d or until ctx is canceled.
func pause(ctx context.Context, d time.Duration) error {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}
