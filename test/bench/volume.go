package main

import (
	"context"
	"fmt"
	"path/filepath"

	"github.com/causeway-mirror/causeway/test/kit/kafkad"
)

// volume measures throughput and CPU cost when copying a backlog. It varies the batch size, the compression and the
// number of partitions.
func (l *testEnv) volume(ctx context.Context) (*report, error) {
	records := l.records(2_000_000, 200_000)
	rep := newReport(fmt.Sprintf("Each run copies %s records of %d bytes, with one source broker, one target broker and one replica. The case column shows the partition count, the codec and the uncompressed batch size.", thousands(float64(records)), valueSize))
	for _, partitions := range []int{8, 1, 64} {
		for _, codec := range []string{"lz4", "none"} {
			for _, kilobytes := range []int{64, 16} {
				main := partitions == 8 && codec == "lz4"
				if !main && (l.opts.quick || !l.opts.matrix) {
					continue
				}
				c := benchCase{
					name:  fmt.Sprintf("%d, %s, %d KB", partitions, codec, kilobytes),
					job:   l.job("volume", partitions, codec, records),
					batch: kilobytes << 10, pairs: l.opts.pairs, target: l.target,
					candidates: []candidate{l.floor("floor"), l.causeway("causeway", ""), l.mirrorMaker()},
					compare:    [][2]string{{"causeway", "floor"}, {"causeway", "mm2"}},
				}
				if main {
					c.candidates = append(c.candidates, l.recordCopier())
					c.compare = append(c.compare, [2]string{"causeway", "kgo"})
				} else {
					c.pairs = min(c.pairs, 2)
				}
				s, err := l.runCase(ctx, l.againstBaseline(c))
				rep.add(s)
				if err != nil {
					return rep, fmt.Errorf("case %s: %w", c.name, err)
				}
			}
		}
	}
	return rep, nil
}

// launched is the case of volume with 16 KB batches, measured from the launch of the process.
func (l *testEnv) launched(ctx context.Context) (*report, error) {
	records := l.records(2_000_000, 200_000)
	rep := newReport(fmt.Sprintf("Each run copies %s records of %d bytes. The time includes the start of the process, "+
		"which has no state yet. `state-dir` has a state directory, and joins no group.", thousands(float64(records)), valueSize))
	withStateDir := candidate{name: "state-dir", start: func(r jobRun) (*kafkad.Process, error) {
		return l.causeway("state-dir", "", "--state", filepath.Join(r.dir, "state")).start(r)
	}}
	c := benchCase{
		name:       "8, lz4, 16 KB",
		job:        l.job("launched", 8, "lz4", records),
		batch:      16 << 10,
		pairs:      l.opts.pairs,
		target:     l.target,
		candidates: []candidate{l.floor("floor"), l.causeway("causeway", ""), withStateDir},
		compare:    [][2]string{{"causeway", "floor"}, {"state-dir", "floor"}},
		fromLaunch: true,
	}
	if l.opts.baseline != "" {
		c.candidates = append(c.candidates, causewayAt(l.opts.baseline, "baseline", ""))
		c.compare = append(c.compare, [2]string{"baseline", "floor"})
	}
	s, err := l.runCase(ctx, c)
	rep.add(s)
	return rep, err
}

// againstBaseline replaces the other mirrors of a case with the build that -baseline names, if that flag is set.
func (l *testEnv) againstBaseline(c benchCase) benchCase {
	if l.opts.baseline != "" {
		c.candidates = []candidate{l.causeway("causeway", ""), causewayAt(l.opts.baseline, "baseline", "")}
		c.compare = [][2]string{{"causeway", "baseline"}}
	}
	return c
}

// job returns a job that copies directly from the source broker to the target broker.
func (l *testEnv) job(topic string, partitions int, codec string, records int64) job {
	return job{
		from: l.source.Bootstrap(), to: l.target.Bootstrap(), topic: topic,
		partitions: partitions, replicas: 1, codec: codec, records: records,
	}
}
