package main

import (
	"context"
	"fmt"
	"time"

	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
)

const (
	smallValue = 300 // bytes
	// oneRecordBatch is a batch size limit, in bytes, that holds one record with a value of smallValue bytes.
	oneRecordBatch = 600
)

// tiny measures a catch-up after an outage on a topic whose producers send one small record per batch.
func (l *testEnv) tiny(ctx context.Context) (*report, error) {
	records := l.records(1_000_000, 100_000)
	rep := newReport(fmt.Sprintf("Each run copies a backlog of %s records of %d bytes, one record per batch, lz4, one replica.",
		thousands(float64(records)), smallValue))
	for _, partitions := range []int{8, 1, 200} {
		if partitions != 8 && !l.opts.matrix {
			continue
		}
		c := benchCase{
			name: fmt.Sprintf("%d partitions", partitions), job: l.job("tiny", partitions, "lz4", records),
			batch: oneRecordBatch, value: smallValue, pairs: l.opts.pairs, target: l.target,
			candidates: []candidate{l.causeway("causeway", ""), l.mirrorMaker()},
			compare:    [][2]string{{"causeway", "mm2"}},
		}
		if partitions == 1 {
			c.name = "1 partition"
		}
		s, err := l.runCase(ctx, l.againstBaseline(c))
		rep.add(s)
		if err != nil {
			return rep, fmt.Errorf("case %s: %w", c.name, err)
		}
	}
	return rep, nil
}

// steady measures latency and CPU use when small records arrive at a steady rate in many partitions, so that a batch
// holds one or two records.
func (l *testEnv) steady(ctx context.Context) (*report, error) {
	load := steadyLoad{partitions: 100, value: smallValue, linger: 5 * time.Millisecond, length: 20 * time.Second}
	return l.measureLatency(ctx, load, l.causeway("causeway", ""), l.causeway("linger-30ms", "", "--linger", "30ms"), l.mirrorMaker())
}

// quiet is like steady, but each partition receives fewer than two records per second.
func (l *testEnv) quiet(ctx context.Context) (*report, error) {
	load := steadyLoad{partitions: 3000, value: smallValue, linger: 5 * time.Millisecond, length: 20 * time.Second, warmUp: jvmWarmUp}
	if l.opts.quick {
		load.warmUp = 0
		load.partitions = 200
	}
	return l.measureLatency(ctx, load, l.causeway("causeway", ""), l.causeway("linger-70ms", "", "--linger", "70ms"), l.mirrorMaker())
}

// tls measures the volume benchmark's main case with TLS and SASL to both clusters.
func (l *testEnv) tls(ctx context.Context) (*report, error) {
	records := l.records(2_000_000, 200_000)
	rep := newReport(fmt.Sprintf("Each run copies %s records of %d bytes, with one replica. The mirror connects to both clusters with TLS and SASL/PLAIN.",
		thousands(float64(records)), valueSize))
	j := l.job("tls", 8, "lz4", records)
	j.sourceLogin, j.targetLogin = l.source.Secure(), l.target.Secure()
	j.from, j.to = j.sourceLogin.Bootstrap, j.targetLogin.Bootstrap
	file := fmt.Sprintf("route:\n  source: %s\n  target: %s\n", loginYAML(j.sourceLogin), loginYAML(j.targetLogin))
	s, err := l.runCase(ctx, benchCase{
		name: "8, lz4, 64 KB", job: j, batch: 64 << 10, pairs: l.opts.pairs, target: l.target,
		candidates: []candidate{l.causeway("causeway", file), l.mirrorMaker()},
		compare:    [][2]string{{"causeway", "mm2"}},
	})
	rep.add(s)
	return rep, err
}

// loginYAML returns Causeway's cluster settings for a SASL_SSL listener.
func loginYAML(login kafkatest.Secure) string {
	return fmt.Sprintf("{tls: {ca_file: %q}, sasl: {mechanism: PLAIN, username: %q, password: %q}}", login.CAFile, login.User, login.Password)
}
