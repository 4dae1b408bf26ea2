package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"time"

	"github.com/causeway-mirror/causeway/test/kit/kafkad"
)

// gateways holds the gateways in front of the source and target clusters.
type gateways struct {
	from, to string
	end      func() error
}

func (l *testEnv) openGateways(ctx context.Context) (*gateways, error) {
	from, endFrom, err := l.openGateway(ctx, l.source)
	if err != nil {
		return nil, err
	}
	to, endTo, err := l.openGateway(ctx, l.target)
	if err != nil {
		return nil, errors.Join(err, endFrom())
	}
	return &gateways{from, to, func() error { return errors.Join(endFrom(), endTo()) }}, nil
}

// gateway measures throughput when the mirror reaches the source, or both clusters, through gateways.
func (l *testEnv) gateway(ctx context.Context) (rep *report, err error) {
	g, err := l.openGateways(ctx)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, g.end()) }()
	records := l.records(3_000_000, 200_000)
	rep = newReport(fmt.Sprintf("8 partitions, lz4, 64 KB batches, %s records of %d bytes. `source` fetches through a gateway, and `both` also produces through a gateway. The gateways run on the same machine, but only the mirror's CPU time is counted.",
		thousands(float64(records)), valueSize))
	s, err := l.runCase(ctx, benchCase{
		name: "8, lz4, 64 KB", job: l.job("gateway", 8, "lz4", records), batch: 64 << 10, pairs: l.opts.pairs, target: l.target,
		candidates: []candidate{l.causeway("direct", ""), l.viaGateways("source", g.from, ""), l.viaGateways("both", g.from, g.to)},
		compare:    [][2]string{{"source", "direct"}, {"both", "direct"}},
	})
	rep.add(s)
	return rep, err
}

// gatewayLatency measures the latency that gateways add.
func (l *testEnv) gatewayLatency(ctx context.Context) (rep *report, err error) {
	g, err := l.openGateways(ctx)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, g.end()) }()
	return l.measureLatency(ctx, lightLoad(20*time.Second), candidate{name: "source"}, l.causeway("direct", "", "--start", "latest"), l.viaGateways("both", g.from, g.to, "--start", "latest"))
}

// viaGateways returns a benchmark candidate that runs Causeway through gateways. The arguments "from" and "to" are the
// addresses of the source and target gateways. An empty address means a direct connection.
func (l *testEnv) viaGateways(name, from, to string, flags ...string) candidate {
	mirror := l.causeway(name, "", flags...)
	return candidate{name: name, start: func(r jobRun) (*kafkad.Process, error) {
		if from != "" {
			r.from = []string{from}
		}
		if to != "" {
			r.to = []string{to}
		}
		return mirror.start(r)
	}}
}

// openGateway starts a gateway in front of a cluster and returns its address.
func (l *testEnv) openGateway(ctx context.Context, s *kafkaCluster) (at string, end func() error, err error) {
	l.runs++
	dir := filepath.Join(l.dir, fmt.Sprintf("gateway-%d", l.runs))
	if err = os.Mkdir(dir, 0o750); err != nil {
		return "", nil, fmt.Errorf("create directory: %w", err)
	}
	p, err := launch("gateway", dir, l.program("causeway"), "gateway", "--upstream", s.Bootstrap()[0], "--listen", "127.0.0.1:0", "--advertise", "127.0.0.1")
	if err != nil {
		return "", nil, err
	}
	end = func() error { return errors.Join(p.Kill(), os.RemoveAll(dir)) }
	pattern := regexp.MustCompile(`proxying \S+ on (\S+), advertised as `)
	err = until(ctx, 10*time.Second, func() (bool, error) {
		if m := pattern.FindStringSubmatch(p.Log()); m != nil {
			at = m[1]
		}
		return at != "", nil
	})
	if err != nil {
		return "", nil, errors.Join(fmt.Errorf("start gateway: %w: %s", err, lastLine(p.Log())), end())
	}
	return at, end, nil
}
