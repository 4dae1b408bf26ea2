package main

import (
	"context"
	"fmt"
	"time"
)

// oneWay is the one-way delay of the simulated WAN link.
const oneWay = 50 * time.Millisecond

// wan measures the throughput of one partition when the link to one cluster has high latency.
func (l *testEnv) wan(ctx context.Context) (*report, error) {
	records := l.records(400_000, 20_000)
	rep := newReport(fmt.Sprintf("One partition, lz4, 16 KB batches, %s records of %d bytes, one replica. The link to one cluster has a round-trip time of %v and unlimited bandwidth. `floor` has up to 1,000 requests in flight.",
		thousands(float64(records)), valueSize, 2*oneWay))
	for _, far := range []string{"target", "source"} {
		c := benchCase{
			name: far + " far", job: l.job("wan", 1, "lz4", records), batch: 16 << 10, pairs: l.opts.pairs, target: l.target,
			candidates: []candidate{l.floor("floor", "-inflight", "1000"), l.causeway("causeway", ""), l.mirrorMaker()},
			compare:    [][2]string{{"causeway", "floor"}, {"causeway", "mm2"}},
		}
		s := l.target
		if far == "source" {
			s = l.source
			c.job.from = s.ProxyBootstrap()
		} else {
			c.job.to = s.ProxyBootstrap()
		}
		proxy := s.Broker(0).Proxy()
		proxy.SetDelay(oneWay)
		outcome, err := l.runCase(ctx, c)
		proxy.SetDelay(0)
		rep.add(outcome)
		if err != nil {
			return rep, fmt.Errorf("case %s: %w", c.name, err)
		}
	}
	return rep, nil
}
