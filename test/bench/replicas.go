package main

import (
	"context"
	"errors"
	"fmt"
)

// replicas measures the throughput of one partition with small batches and a target replication factor of 3.
func (l *testEnv) replicas(ctx context.Context) (rep *report, err error) {
	records := l.records(300_000, 20_000)
	l.logf("starting three target brokers")
	target, err := openCluster(ctx, 3)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, target.close()) }()
	j := l.job("replicas", 1, "lz4", records)
	j.to, j.replicas = target.Bootstrap(), 3
	rep = newReport(fmt.Sprintf("One partition, lz4, 16 KB batches, %s records of %d bytes, three replicas on three target brokers on the same machine, acks=all.",
		thousands(float64(records)), valueSize))
	s, err := l.runCase(ctx, benchCase{
		name: "3 replicas", job: j, batch: 16 << 10, pairs: l.opts.pairs, target: target,
		candidates: []candidate{l.floor("floor"), l.causeway("causeway", ""), l.mirrorMaker()},
		compare:    [][2]string{{"causeway", "floor"}, {"causeway", "mm2"}},
	})
	rep.add(s)
	return rep, err
}
