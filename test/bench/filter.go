package main

import (
	"context"
	"fmt"
)

// filter measures the cost of filtering every record and of transforming every record. It compares both with an
// unfiltered copy, and with a mirror that uses an ordinary consumer and producer.
func (l *testEnv) filter(ctx context.Context) (*report, error) {
	const (
		keepAll    = "route:\n  topics:\n    rules:\n      - match: TOPIC\n        filter:\n          key:\n            matches: '^key-'\n"
		addHeaders = "route:\n  topics:\n    rules:\n      - match: TOPIC\n        transform:\n          add_headers:\n            origin: bench\n"
	)
	records := l.records(2_000_000, 200_000)
	rep := newReport(fmt.Sprintf("8 partitions, lz4, 64 KB batches, %s records of %d bytes. `filter` matches each key against a pattern and keeps all records. `headers` adds a header to each record, so every batch is re-encoded and recompressed. `causeway` and `kgo` have no filter or transform.",
		thousands(float64(records)), valueSize))
	s, err := l.runCase(ctx, benchCase{
		name: "8, lz4, 64 KB", job: l.job("filter", 8, "lz4", records), batch: 64 << 10, pairs: l.opts.pairs, target: l.target,
		candidates: []candidate{l.causeway("filter", keepAll), l.causeway("headers", addHeaders), l.causeway("causeway", ""), l.recordCopier()},
		compare:    [][2]string{{"filter", "kgo"}, {"headers", "kgo"}, {"filter", "causeway"}, {"headers", "causeway"}},
	})
	rep.add(s)
	return rep, err
}
