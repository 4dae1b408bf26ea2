package main

import (
	"context"
	"errors"
	"fmt"
)

// idlePartitions is the number of empty partitions mirrored together with the busy partition.
const idlePartitions = 1000

// hot measures whether idle partitions slow down a busy partition that shares their fetcher.
func (l *testEnv) hot(ctx context.Context) (rep *report, err error) {
	const idle, idleCopy = "idle", "idle-copy"
	records := l.records(2_000_000, 200_000)
	defer func() { err = errors.Join(err, l.source.clean(ctx, idle), l.target.clean(ctx, idle)) }()
	l.logf("creating %d idle partitions on both clusters", idlePartitions)
	if err := l.source.createTopic(ctx, idle, idlePartitions, 1); err != nil {
		return nil, err
	}
	if err := l.target.createTopic(ctx, idleCopy, idlePartitions, 1); err != nil {
		return nil, err
	}
	rep = newReport(fmt.Sprintf("One partition with %s records of %d bytes, lz4, 64 KB batches; one fetcher (`--fetchers 1`). `among-%d` also mirrors a topic with that number of empty partitions, through the same fetcher.",
		thousands(float64(records)), valueSize, idlePartitions))
	among := fmt.Sprintf("among-%d", idlePartitions)
	rules := fmt.Sprintf("route: {topics: {rules: [{match: %s, rename: %s}]}}\n", idle, idleCopy)
	s, err := l.runCase(ctx, benchCase{
		name: "1 busy", job: l.job("hot", 1, "lz4", records), batch: 64 << 10, pairs: l.opts.pairs, target: l.target,
		candidates: []candidate{l.causeway("alone", "", "--fetchers", "1"), l.causeway(among, rules, "--fetchers", "1", "--topics", idle)},
		compare:    [][2]string{{among, "alone"}},
	})
	rep.add(s)
	return rep, err
}
