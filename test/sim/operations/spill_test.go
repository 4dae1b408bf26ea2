package operations

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/test/kit/simulation"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// ample is a number of spilled batches that no test reaches.
const ample = 1_000_000

// startSpilling starts a process that mirrors the topic orders, and has a spill directory that survives a kill. Each
// partition may spill capacity batches.
func (d *deployment) startSpilling(id string, capacity int) *process {
	d.t.Helper()
	worker := fmt.Sprintf("worker: {id: %s, spill: {dir: %q, max_bytes: 64MiB, overflow_capacity: %d}}", id, filepath.Join(d.bed.Dir(), id), capacity)
	return d.start("--topics orders" + d.config(worker))
}

// spillFiles returns the spill files of a process.
func (d *deployment) spillFiles(id string) []string {
	files, err := filepath.Glob(filepath.Join(d.bed.Dir(), id, "orders-*", "*.spill"))
	require.NoError(d.t, err)
	return files
}

// writeFor writes to the topic orders once a second.
func (c *cluster) writeFor(duration time.Duration) {
	for range duration / time.Second {
		c.write("orders")
		testkit.Sleep(c.t.Context(), time.Second)
	}
}

// requireWritten requires that the target has exactly the records that write has produced on the source, in order.
func (d *deployment) requireWritten() {
	d.t.Helper()
	d.b.awaitCount("orders", d.a.written)
	next := map[int32]int{0: 1, 1: 2}
	for _, r := range d.b.Records("orders") {
		require.Equal(d.t, fmt.Sprint(d.a.address, "/", next[r.Partition]), string(r.Value))
		next[r.Partition] += 2
	}
}

// Regression test: with the state on the target, a partition with uncommitted progress wrote no spill files.
func TestSpillWithTheDefaultStateAndLiveTraffic(t *testing.T) {
	type row struct {
		link    simulation.LinkState
		ids     []string
		restart func(*process) // during the outage; nil for none
	}
	kill := func(p *process) { p.Kill() }
	stop := func(p *process) { p.Stop() }
	simulateEach(t, map[string]row{
		"target hangs":            {simulation.Hanging, []string{"one"}, nil},
		"kill":                    {simulation.Refused, []string{"one"}, kill},
		"one of two is restarted": {simulation.Hanging, []string{"one", "two"}, stop},
	}, func(t *testing.T, d *deployment, row row) {
		d.a.create("orders")
		for _, id := range row.ids {
			d.startSpilling(id, ample).run("wait")
		}
		d.a.writeFor(18 * time.Second)

		d.bed.Network.Set(d.b.address, "*", row.link)
		d.a.writeFor(45 * time.Second)
		if row.restart != nil {
			testkit.Sleep(t.Context(), 2*time.Second)
			d.a.expire("orders")
			row.restart(d.process)
			d.startSpilling(row.ids[len(row.ids)-1], ample)
		}
		d.a.writeFor(20 * time.Second)
		testkit.Sleep(t.Context(), 2*time.Second)
		for _, id := range row.ids {
			require.NotEmpty(t, d.spillFiles(id), id)
		}
		d.a.expire("orders")

		// The processes do not reach the target at the same time.
		d.bed.Network.Set(d.b.address, d.address, row.link)
		d.bed.Network.Set(d.b.address, "*", simulation.Up)
		d.a.writeFor(25 * time.Second)
		d.bed.Network.Set(d.b.address, d.address, simulation.Up)
		d.requireWritten()
		d.run("wait", "status")
		for _, id := range row.ids {
			testkit.AwaitTrue(t, func() bool { return len(d.spillFiles(id)) == 0 }, "%s has kept its spill files", id)
		}
	})
}

func TestFullSpillSpaceIsInTheStatusUntilTheTargetReturns(t *testing.T) {
	simulate(t, func(t *testing.T, d *deployment) {
		d.a.create("orders")
		d.startSpilling("one", 5).run("wait")
		d.a.writeFor(2 * time.Second)

		d.bed.Network.Set(d.b.address, "*", simulation.Refused)
		d.a.writeFor(20 * time.Second)
		d.awaitCondition(status.SpillFull)

		d.bed.Network.Set(d.b.address, "*", simulation.Up)
		d.requireWritten()
		testkit.AwaitTrue(t, func() bool { return !strings.Contains(d.get("/api/v1/status").Body, string(status.SpillFull)) })
	})
}

// The leader moves the partitions of a process that is cut off from the target. Its files are then needless, unless the
// source has deleted their records.
func TestSpillFilesOfMovedPartitionsAreDeletedIfTheSourceHasTheRecords(t *testing.T) {
	simulateEach(t, map[string]bool{"retained": false, "expired": true}, func(t *testing.T, d *deployment, expired bool) {
		d.a.create("orders")
		leader := d.startSpilling("one", ample)
		leader.run("wait")
		cutOff := d.startSpilling("two", ample)
		d.a.writeFor(8 * time.Second)

		d.bed.Network.Set(d.b.address, cutOff.address, simulation.Refused)
		d.a.writeFor(10 * time.Second)
		d.requireWritten()
		require.NotEmpty(t, d.spillFiles("two"))
		leader.run("workers drain two")
		if expired {
			d.a.expire("orders")
		}

		d.bed.Network.Set(d.b.address, cutOff.address, simulation.Up)
		testkit.Sleep(t.Context(), 150*time.Second)
		require.Equal(t, expired, len(d.spillFiles("two")) > 0)
	})
}
