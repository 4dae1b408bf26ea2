package main

import (
	"context"
	"fmt"
	"math"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"time"
)

// bench is a Go benchmark that runs in a separate process.
type bench struct {
	pkg, name string
	times     int
}

// build compiles the test binary of the benchmark's package.
func (b bench) build(ctx context.Context, l *testEnv) error {
	cmd := exec.CommandContext(ctx, "go", "test", "-c", "-o", l.program(filepath.Base(b.pkg)+".test"), module+"/"+b.pkg)
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("build the tests of %s: %w\n%s", b.pkg, err, out)
	}
	return nil
}

var metricPattern = regexp.MustCompile(`([0-9.e+]+) (\S+)`)

// run runs the benchmark and returns its reported metrics, by unit.
func (b bench) run(ctx context.Context, l *testEnv) (map[string]float64, error) {
	cmd := exec.CommandContext(ctx, l.program(filepath.Base(b.pkg)+".test"), "-test.run", "^$", "-test.bench", b.name, "-test.benchtime", strconv.Itoa(b.times)+"x")
	cmd.Env = append(os.Environ(), "TMPDIR="+l.dir) // use the same disk as the other benchmarks
	out, err := cmd.CombinedOutput()
	if err != nil {
		return nil, fmt.Errorf("run %s: %w\n%s", b.name, err, out)
	}
	resultColumns := map[string]float64{}
	for _, f := range metricPattern.FindAllStringSubmatch(string(out), -1) {
		if x, err := strconv.ParseFloat(f[1], 64); err == nil {
			resultColumns[f[2]] = x
		}
	}
	return resultColumns, nil
}

const megabyte = 1 << 20

// dd writes and syncs a file of the given size, and returns the rate in MB/s.
func (l *testEnv) dd(ctx context.Context, megabytes int) (float64, error) {
	file := filepath.Join(l.dir, "dd")
	defer os.Remove(file)
	startTime := time.Now()
	cmd := exec.CommandContext(ctx, "dd", "if=/dev/zero", "of="+file, "bs=1M", "count="+strconv.Itoa(megabytes), "conv=fsync")
	if out, err := cmd.CombinedOutput(); err != nil {
		return math.NaN(), fmt.Errorf("dd: %w\n%s", err, out)
	}
	return float64(megabytes) * megabyte / 1e6 / time.Since(startTime).Seconds(), nil
}

// spill measures how fast spill data is written, synced and read back, compared with a plain file of the same size on
// the same disk.
func (l *testEnv) spill(ctx context.Context) (*report, error) {
	size := 2048
	if l.opts.quick {
		size = 64
	}
	warm, cold := bench{"internal/spill/queue", "^BenchmarkSpill$/^warm$", size}, bench{"internal/spill/queue", "^BenchmarkSpill$/^cold$", size}
	if err := warm.build(ctx, l); err != nil {
		return nil, err
	}
	what := []string{"dd", "spill: written", "spill: read from page cache", "plain file: read from disk", "spill: read from disk"}
	all := make([][]float64, len(what))
	for round := range l.opts.pairs {
		dd, err := l.dd(ctx, size)
		if err != nil {
			return nil, err
		}
		w, err := warm.run(ctx, l)
		if err != nil {
			return nil, err
		}
		c, err := cold.run(ctx, l)
		if err != nil {
			return nil, err
		}
		for i, x := range []float64{dd, w["write-MB/s"], w["drain-MB/s"], c["plain-read-MB/s"], c["drain-MB/s"]} {
			all[i] = append(all[i], x)
			l.logf("spill: round %d: %s: %.0f MB/s", round+1, what[i], x)
		}
	}
	rep := &report{
		about: fmt.Sprintf("%d MB are written in batches of 64 KiB, with checksums, and synced at the default interval and at the end. They are then read in order, once from the page cache and once from disk. "+
			"`dd` is `dd if=/dev/zero bs=1M count=%d conv=fsync` on the same disk, before each run.", size, size),
		results: table{head: []string{"case", "measurement", "MB/s", "runs"}},
		ratios:  table{head: []string{"case", "ratio", "MB/s"}},
	}
	name := fmt.Sprintf("%d MB", size)
	for i, of := range all {
		rep.results.add(name, what[i], thousands(median(of)), strconv.Itoa(len(of)))
	}
	for _, pair := range [][2]int{{1, 0}, {2, 0}, {4, 3}} {
		rep.ratios.add(name, what[pair[0]]+" / "+what[pair[1]], ratios(all[pair[0]], all[pair[1]]).String())
	}
	return rep, nil
}

// purgatory measures the memory and CPU cost of delayed operations.
func (l *testEnv) purgatory(ctx context.Context) (*report, error) {
	b := bench{"internal/purgatory", "^BenchmarkManyOperations$", 1}
	if err := b.build(ctx, l); err != nil {
		return nil, err
	}
	all := map[string][]float64{}
	units := []string{"MB", "added/s", "ended/s", "late-ms"}
	for range l.opts.pairs {
		f, err := b.run(ctx, l)
		if err != nil {
			return nil, err
		}
		for _, unit := range units {
			all[unit] = append(all[unit], f[unit])
		}
	}
	rep := &report{
		about:   "100,000 operations wait at the same time, each on its own key. The table shows their total heap size, how fast they are added and completed, and their median delay when all expire within one second.",
		results: table{head: []string{"case", "measurement", "median", "runs"}},
	}
	for i, what := range []string{"heap, MB", "added per second", "completed per second"} {
		rep.results.add("100,000", what, thousands(median(all[units[i]])), strconv.Itoa(len(all[units[i]])))
	}
	rep.results.add("100,000", "expiry delay, ms", decimal(median(all["late-ms"]), 2), strconv.Itoa(len(all["late-ms"])))
	return rep, nil
}
