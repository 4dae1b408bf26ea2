package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/causeway-mirror/causeway/test/kit/kafkad"
)

// busyRoute measures whether other routes slow down a busy route in the same process.
func (l *testEnv) busyRoute(ctx context.Context) (rep *report, err error) {
	const quiet = "quiet"
	records := l.records(4_000_000, 200_000) // many, so that the start of the other routes is a small part of a run
	defer func() { err = errors.Join(err, l.source.clean(ctx, quiet), l.target.clean(ctx, quiet)) }()
	var copies []string
	for n := range manyRoutes {
		copies = append(copies, fmt.Sprintf("%s.%d", quiet, n))
	}
	if err := errors.Join(l.source.createTopic(ctx, quiet, 2, 1), l.target.createTopics(ctx, copies, 2)); err != nil {
		return nil, err
	}
	rep = newReport(fmt.Sprintf("8 partitions, lz4, 64 KB batches, %s records of %d bytes. `among-50` also has 48 idle routes with two partitions each, "+
		"and one route that tries to copy the same records to a target that refuses connections. All routes start together with the busy route.",
		thousands(float64(records)), valueSize))
	s, err := l.runCase(ctx, benchCase{
		name: "1 busy", job: l.job("busy-route", 8, "lz4", records), batch: 64 << 10, pairs: l.opts.pairs, target: l.target,
		candidates: []candidate{l.amongRoutes("alone", 1, quiet), l.amongRoutes("among-50", manyRoutes, quiet)},
		compare:    [][2]string{{"among-50", "alone"}},
	})
	rep.add(s)
	return rep, err
}

// amongRoutes returns a benchmark candidate that runs `causeway run --state` with a number of routes. The first route
// runs the job, the second has a dead target, and the others copy the empty topic quiet.
func (l *testEnv) amongRoutes(name string, routes int, quiet string) candidate {
	return candidate{name: name, start: func(r jobRun) (*kafkad.Process, error) {
		var b strings.Builder
		fmt.Fprintf(&b, "clusters:\n  src: {bootstrap: [%s]}\n  dst: {bootstrap: [%s]}\n  dead: {bootstrap: [\"127.0.0.1:1\"]}\nroutes:\n",
			strings.Join(r.from, ", "), strings.Join(r.to, ", "))
		for n := range routes {
			target := "dst"
			topic := quiet
			rename := fmt.Sprintf("{topic}.%d", n)
			switch n {
			case 0:
				topic, rename = r.topic, r.name+".{topic}"
			case 1:
				target, topic = "dead", r.topic
			}
			fmt.Fprintf(&b, "  - {name: r%d, source: src, target: %s, topics: {include: [%s], rename: %q}}\n", n, target, topic, rename)
		}
		config := filepath.Join(r.dir, "causeway.yaml")
		if err := os.WriteFile(config, []byte(b.String()), 0o600); err != nil {
			return nil, fmt.Errorf("write configuration: %w", err)
		}
		return launch("causeway", r.dir, l.program("causeway"), "run", "--config", config,
			"--state", filepath.Join(r.dir, "state"), "--listen", "127.0.0.1:0", "--log-level", "warn")
	}}
}
