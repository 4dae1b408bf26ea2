package main

import (
	"context"
	"fmt"
	"os/exec"
	"strconv"
	"time"

	"github.com/causeway-mirror/causeway/test/kit/kafkad"
	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
)

// preserving returns the candidate that runs Causeway with --preserve-offsets.
func (l *testEnv) preserving() candidate {
	c := l.causeway("preserve", "", "--preserve-offsets")
	c.identical = true
	return c
}

// checkOffsets returns an error unless the target has the committed records of the source, at the same offsets.
func (l *testEnv) checkOffsets(ctx context.Context, r jobRun) error {
	shifted := 0
	d, err := kafkatest.CompareTopics(ctx, kafkatest.Comparison{
		Source: l.source.Bootstrap(), Target: l.target.Bootstrap(), Topic: r.topic, ToTopic: r.targetTopic(),
		IgnoreTimestamps: true, // the probe does not copy its records
		Shifted:          func(int32, int64) { shifted++ },
	})
	if err == nil && (!d.Equal() || d.Records == 0 || shifted > 0) {
		return fmt.Errorf("%d records have different offsets; %s", shifted, d)
	}
	return err
}

// holes measures how many holes per second one partition passes.
func (l *testEnv) holes(ctx context.Context) (*report, error) {
	if err := l.build(ctx, "test/bench/holeprobe"); err != nil {
		return nil, err
	}
	records := l.records(400_000, 10_000) / 10 * 10 // the broker's compiler needs about 100,000 holes of warm-up
	command := func(bootstrap []string, topic string) []string {
		return []string{l.program("holeprobe"), "-broker", bootstrap[0], "-topic", topic, "-records", strconv.FormatInt(records, 10)}
	}
	probe := candidate{name: "probe", identical: true, start: func(r jobRun) (*kafkad.Process, error) {
		return launch("probe", r.dir, append(command(r.to, r.targetTopic()), "-linger", "1h")...)
	}}
	rep := newReport(fmt.Sprintf("One partition, %s small records, one replica. A marker follows every batch of ten records, so the holes per second are a tenth of the records/s.",
		thousands(float64(records))))
	s, err := l.runCase(ctx, benchCase{
		name: "1 partition", job: l.job("holes", 1, "none", records), pairs: l.opts.pairs, target: l.target,
		candidates: []candidate{probe, l.preserving()}, compare: [][2]string{{"preserve", "probe"}},
		write: func(j job) error {
			args := command(j.from, j.topic)
			if out, err := exec.CommandContext(ctx, args[0], args[1:]...).CombinedOutput(); err != nil {
				return fmt.Errorf("fill topic %s: %w: %s", j.topic, err, out)
			}
			return nil
		},
	})
	rep.add(s)
	return rep, err
}

// transactions measures the copy of a backlog of committed and aborted transactions.
func (l *testEnv) transactions(ctx context.Context) (*report, error) {
	const partitions, perTransaction, abortEvery = 8, 8 * 100, 10
	written := l.records(1_200_000, 40_000)
	count := written / perTransaction
	j := l.job("transactions", partitions, "lz4", (count-count/abortEvery)*perTransaction)
	j.transactional = true
	rep := newReport(fmt.Sprintf("A backlog of %s records of %d bytes, lz4, one replica. A transaction has 100 records in each partition, and every tenth transaction is aborted. "+
		"Only committed records are counted. `mm2` reads with `read_committed`.", thousands(float64(written)), valueSize))
	s, err := l.runCase(ctx, benchCase{
		name: "8 partitions", job: j, pairs: l.opts.pairs, target: l.target,
		candidates: []candidate{l.preserving(), l.causeway("causeway", ""), l.mirrorMaker()},
		compare:    [][2]string{{"preserve", "mm2"}, {"preserve", "causeway"}},
		write: func(j job) error {
			_, err := kafkatest.Generate(ctx, j.from, kafkatest.LoadOptions{
				Topic: j.topic, Records: int(count * perTransaction), ValueBytes: valueSize, TxnRecords: perTransaction, AbortEvery: abortEvery,
			})
			return err
		},
	})
	rep.add(s)
	return rep, err
}

// transactionsWAN measures the age at which records reach a distant target. The highest age limits the recovery point.
func (l *testEnv) transactionsWAN(ctx context.Context) (*report, error) {
	load := steadyLoad{
		partitions: 100, value: smallValue, linger: 100 * time.Millisecond, length: 10 * time.Second,
		commits: 10, roundTrip: 20 * time.Millisecond,
	}
	proxy := l.target.Broker(0).Proxy()
	proxy.SetDelay(load.roundTrip / 2)
	defer proxy.SetDelay(0)
	rep, err := l.measureLatency(ctx, load, l.preserving(), l.causeway("causeway", ""))
	rep.about = fmt.Sprintf("%d producers commit %d transactions per second in each partition. The round trip from the mirror to the target takes %v. "+
		"The latency includes the time until the commit, and its maximum is an upper limit of the recovery point. %s",
		transactionalProducers, load.commits, load.roundTrip, rep.about)
	return rep, err
}

// noHoles measures what --preserve-offsets costs on a topic without holes.
func (l *testEnv) noHoles(ctx context.Context) (*report, error) {
	records := l.records(1_500_000, 100_000)
	rep := newReport(fmt.Sprintf("%s records of %d bytes without holes, one replica.", thousands(float64(records)), valueSize))
	c := benchCase{
		name: "8, lz4, 16 KB", job: l.job("no-holes", 8, "lz4", records), batch: 16 << 10, pairs: l.opts.pairs, target: l.target,
		candidates: []candidate{l.preserving(), l.causeway("causeway", "")}, compare: [][2]string{{"preserve", "causeway"}},
	}
	if l.opts.baseline != "" {
		rep.about += " `baseline` is another build of Causeway, without the option."
		c.candidates = append(c.candidates, causewayAt(l.opts.baseline, "baseline", ""))
		c.compare = append(c.compare, [2]string{"preserve", "baseline"}, [2]string{"causeway", "baseline"})
	}
	s, err := l.runCase(ctx, c)
	rep.add(s)
	return rep, err
}
