package main

import (
	"context"
	"fmt"
)

// loops measures the cost of `loops: drop`, which adds a header to every record. It compares that with a raw copy.
func (l *testEnv) loops(ctx context.Context) (*report, error) {
	records := l.records(2_000_000, 200_000)
	rep := newReport(fmt.Sprintf("8 partitions, lz4, 64 KB batches, %s records of %d bytes. `drop` has `loops: drop`, and `raw` has the default settings.",
		thousands(float64(records)), valueSize))
	s, err := l.runCase(ctx, benchCase{
		name: "8, lz4, 64 KB", job: l.job("loops", 8, "lz4", records), batch: 64 << 10, pairs: l.opts.pairs, target: l.target,
		candidates: []candidate{l.causeway("raw", ""), l.causeway("drop", "route: {loops: drop}\n")},
		compare:    [][2]string{{"raw", "drop"}},
	})
	rep.add(s)
	return rep, err
}
