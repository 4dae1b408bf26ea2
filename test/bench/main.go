package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"slices"
	"strings"
	"syscall"
	"time"
)

type options struct {
	parts   []string
	pairs   int
	records int64 // 0 selects each benchmark's own default
	quick   bool
	mm2     bool
	matrix  bool
	limit   time.Duration // timeout of one run
	out     string        // document to write the results to; if empty, none is written

	partitions int    // of all routes together, in part routes
	baseline   string // path of another causeway binary
}

// part is one benchmark. Its report is written even if it also returns an error.
type part struct {
	name    string
	measure func(*testEnv, context.Context) (*report, error)
}

func parts() []part {
	return []part{
		{"volume", (*testEnv).volume},
		{"launch", (*testEnv).launched},
		{"tls", (*testEnv).tls},
		{"tiny", (*testEnv).tiny},
		{"steady", (*testEnv).steady},
		{"quiet", (*testEnv).quiet},
		{"wan", (*testEnv).wan},
		{"old-records", (*testEnv).oldRecords},
		{"replicas", (*testEnv).replicas},
		{"hot", (*testEnv).hot},
		{"busy-route", (*testEnv).busyRoute},
		{"filter", (*testEnv).filter},
		{"loops", (*testEnv).loops},
		{"padding", (*testEnv).padding},
		{"compacted", (*testEnv).compacted},
		{"keys", (*testEnv).keys},
		{"holes", (*testEnv).holes},
		{"transactions", (*testEnv).transactions},
		{"transactions-wan", (*testEnv).transactionsWAN},
		{"no-holes", (*testEnv).noHoles},
		{"groups", (*testEnv).groups},
		{"group-rounds", (*testEnv).groupRounds},
		{"promote", (*testEnv).promote},
		{"frozen", (*testEnv).frozen},
		{"latency", (*testEnv).latency},
		{"gateway", (*testEnv).gateway},
		{"gateway-latency", (*testEnv).gatewayLatency},
		{"switch", (*testEnv).switchPauses},
		{"switch-cost", (*testEnv).switchCost},
		{"spill", (*testEnv).spill},
		{"purgatory", (*testEnv).purgatory},
		{"schemas", (*testEnv).schemas},
		{"idle", (*testEnv).idleCost},
		{"company", (*testEnv).company},
		{"routes", (*testEnv).routes},
		{"pauses", (*testEnv).pauses},
		{"assignment", (*testEnv).assignment},
		{"state", (*testEnv).stateStart},
		{"cluster", (*testEnv).cluster}, // runs last, because its partitions keep the brokers busy even after deletion
	}
}

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := run(ctx, os.Args[1:], os.Stdout)
	stop()
	if err != nil && !errors.Is(err, flag.ErrHelp) {
		fmt.Fprintln(os.Stderr, "bench:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, args []string, stdout io.Writer) (err error) {
	o, err := parse(args)
	if err != nil {
		return err
	}
	l, err := newTestEnv(ctx, o, stdout)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, l.close()) }()
	var errs []error
	for _, p := range parts() {
		if !slices.Contains(o.parts, p.name) || ctx.Err() != nil {
			continue
		}
		if err := l.runPart(ctx, p); err != nil {
			errs = append(errs, fmt.Errorf("part %s: %w", p.name, err))
		}
	}
	return errors.Join(append(errs, ctx.Err())...)
}

// settleTimeout limits how long a benchmark waits for an idle machine. The brokers are still busy after their start, and
// while they delete the topics of the previous benchmark.
const settleTimeout = time.Minute

// runPart runs one benchmark, prints its report and writes the report to the results document.
func (l *testEnv) runPart(ctx context.Context, p part) error {
	startTime := time.Now()
	busy := busyCores(ctx)
	for !isIdle(busy) && !l.opts.quick && time.Since(startTime) < settleTimeout {
		busy = busyCores(ctx)
	}
	l.logf("part %s", p.name)
	rep, err := p.measure(l, ctx)
	if err != nil {
		l.logf("part %s: %v", p.name, err)
	}
	if rep == nil {
		return err
	}
	rep.conditions = l.machine.conditions(startTime, busy)
	if l.opts.quick {
		rep.conditions += " Run with -quick: the loads are too small for meaningful results."
	}
	text := rep.String()
	_, errPrint := fmt.Fprintf(l.stdout, "\n%s\n", text)
	if l.opts.out == "" || ctx.Err() != nil { // do not save the results of an interrupted benchmark
		return errors.Join(err, errPrint)
	}
	return errors.Join(err, errPrint, writeSection(l.opts.out, p.name, text))
}

func parse(args []string) (options, error) {
	var o options
	flags := flag.NewFlagSet("bench", flag.ContinueOnError)
	var names []string
	for _, p := range parts() {
		names = append(names, p.name)
	}
	list := flags.String("parts", strings.Join(names, ","), "comma-separated benchmarks to run")
	flags.IntVar(&o.pairs, "pairs", 5, "number of runs per mirror, alternating with the other mirrors")
	flags.Int64Var(&o.records, "records", 0, "records per run; 0 uses each part's default")
	flags.BoolVar(&o.quick, "quick", false, "smoke test with tiny loads and one run each; writes results only if -out is given")
	flags.IntVar(&o.partitions, "route-partitions", 0, "in part routes, the partitions of all 50 routes; 0 means 20,000, or 500 with -quick")
	flags.StringVar(&o.baseline, "baseline", "", "the absolute path of another causeway binary; parts volume, launch, tiny, "+
		"old-records, no-holes, switch-cost and company compare with it, and parts idle and routes measure it instead")
	flags.BoolVar(&o.mm2, "mm2", true, "also run MirrorMaker 2")
	flags.BoolVar(&o.matrix, "matrix", true, "in parts volume and tiny, also run the other combinations of partitions, codec and batch size")
	flags.DurationVar(&o.limit, "limit", 5*time.Minute, "maximum duration of a run; progress up to this limit is measured")
	flags.StringVar(&o.out, "out", "docs/development/benchmarks.md", "document whose generated sections are replaced; if empty, results are only printed")
	if err := flags.Parse(args); err != nil {
		return o, err
	}
	outGiven := false
	pairsGiven := false
	flags.Visit(func(f *flag.Flag) {
		outGiven = outGiven || f.Name == "out"
		pairsGiven = pairsGiven || f.Name == "pairs"
	})
	if o.quick && !outGiven {
		o.out = ""
	}
	if o.quick && !pairsGiven {
		o.pairs = 1
	}
	o.parts = strings.Split(*list, ",")
	for _, name := range o.parts {
		if !slices.Contains(names, name) {
			return o, fmt.Errorf("-parts: %q is not one of %s", name, strings.Join(names, ", "))
		}
	}
	if o.pairs < 1 || o.records < 0 {
		return o, errors.New("-pairs must be at least 1 and -records must not be negative")
	}
	return o, nil
}
