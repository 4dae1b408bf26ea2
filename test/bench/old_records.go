package main

import (
	"context"
	"fmt"
	"time"
)

// oldRecordsAge exceeds the default of producer.id.expiration.ms, as the records of most first copies do.
const oldRecordsAge = 48 * time.Hour

// oldRecords measures the copy of a backlog whose partitions may have only one batch in flight (ADR 10).
func (l *testEnv) oldRecords(ctx context.Context) (*report, error) {
	rep := newReport(fmt.Sprintf("Records of %d bytes that are two days old, lz4, one replica. The case column shows the partition count "+
		"and the uncompressed batch size. A far target has a round-trip time of %v and unlimited bandwidth.", valueSize, 2*oneWay))
	for _, shape := range []struct {
		partitions, kilobytes int
		records               int64
		far                   bool
	}{
		{partitions: 8, kilobytes: 16, records: 1_500_000},
		{partitions: 8, kilobytes: 64, records: 1_500_000},
		{partitions: 1, kilobytes: 16, records: 60_000, far: true},
		{partitions: 32, kilobytes: 16, records: 800_000, far: true},
	} {
		c := benchCase{
			name:       fmt.Sprintf("%d, %d KB", shape.partitions, shape.kilobytes),
			job:        l.job("old", shape.partitions, "lz4", l.records(shape.records, shape.records/20)),
			batch:      shape.kilobytes << 10,
			age:        oldRecordsAge,
			pairs:      l.opts.pairs,
			target:     l.target,
			candidates: []candidate{l.causeway("causeway", "")},
		}
		if l.opts.baseline != "" {
			c.candidates = append(c.candidates, causewayAt(l.opts.baseline, "baseline", ""))
			c.compare = append(c.compare, [2]string{"causeway", "baseline"})
		}

		proxy := l.target.Broker(0).Proxy()
		if shape.far {
			c.name += ", target far"
			c.candidates = append(c.candidates, l.mirrorMaker())
			c.compare = append(c.compare, [2]string{"causeway", "mm2"})
			c.job.to = l.target.ProxyBootstrap()
			proxy.SetDelay(oneWay)
		}
		outcome, err := l.runCase(ctx, c)
		proxy.SetDelay(0)
		rep.add(outcome)
		if err != nil {
			return rep, fmt.Errorf("case %s: %w", c.name, err)
		}
	}
	return rep, nil
}
