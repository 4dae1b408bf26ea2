package controller

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/causeway-mirror/causeway/controller/assign"
	"github.com/causeway-mirror/causeway/internal/coordination"
	"github.com/causeway-mirror/causeway/internal/route"
)

// WorkerCommands executes the admin commands that list and drain workers, and that move a partition to a worker.
type WorkerCommands struct {
	cluster coordination.Cluster
	pool    *Pool
	share   *share
	writer  *writer
	planner *planner
	loads   *loadTable
}

// Drain immediately starts moving the partitions of all routes in the pool off a worker, and assigns it no new
// partitions. If on is false, the worker takes partitions again. Drain returns *route.NotFoundError for an unknown
// worker. After any other error, some routes may have stored the change, and the call can be repeated.
func (c *WorkerCommands) Drain(ctx context.Context, worker string, on bool) error {
	known := false
	var errs []error
	for _, member := range append(c.pool.others(c.share), c.share) {
		if _, ok := member.cluster.State().Workers[worker]; !ok { // this also rejects invalid names
			continue
		}
		known = true
		errs = append(errs, member.cluster.Drain(ctx, worker, on))
		member.schedule.wake()
	}
	if !known {
		return &route.NotFoundError{What: "worker", Name: worker}
	}
	return errors.Join(errs...)
}

// Move assigns a partition to a worker and pins it there, so that balancing does not move it. While that worker is
// draining, disabled or down, another worker runs the partition, and it moves back afterwards. An empty worker name
// removes the pin without moving the partition. Errors: *route.NotFoundError and *route.InvalidError.
func (c *WorkerCommands) Move(ctx context.Context, partition route.Partition, worker string) error {
	return c.writer.change(ctx, func(state *coordination.State) error {
		if err := state.CheckPartition(partition); err != nil {
			return err
		}
		topic := state.Topics[partition.Topic]
		w, ok := state.Workers[worker]
		switch {
		case worker == "":
			return c.cluster.Pin(ctx, partition, "")
		case !ok:
			return &route.NotFoundError{What: "worker", Name: worker}
		case !w.Usable():
			return &route.InvalidError{
				Key:    "worker",
				Value:  worker,
				Reason: "cannot take partitions because it is down, draining or disabled",
			}
		case !c.planner.silent()[worker].IsZero():
			return &route.InvalidError{Key: "worker", Value: worker, Reason: "is not responding"}
		}
		if owner := topic.Owner(partition.Partition); owner != worker && c.planner.hasSpilled(owner, partition) {
			return &route.InvalidError{
				Key:   "worker",
				Value: worker,
				Reason: "worker " + owner + " has spilled records of " + partition.String() +
					" on its disk that the source may have deleted; retry after they have been written to the target",
			}
		}

		if err := c.cluster.Pin(ctx, partition, worker); err != nil {
			return err
		}
		if topic.Owner(partition.Partition) == worker {
			return nil
		}
		return c.cluster.Write(ctx, applied(state, []assign.Move{{Partition: partition, To: worker}}))
	})
}

// minSilence is how long a worker may be unresponsive before it is reported. One late response is not worth reporting.
const minSilence = 10 * time.Second

// Load is a worker with its partitions and their throughput.
type Load struct {
	coordination.Worker

	Partitions []route.Partition // sorted; includes blacklisted partitions
	Spare      bool              // the worker is kept without partitions until another worker is lost
	Silent     time.Duration     // for how long a live worker has not responded; 0 below minSilence
	Rate       Rate              // total rate of the worker's measured partitions; zero while the worker does not respond
}

// Loads returns every worker that has ever joined, sorted by ID, with the partitions that the ideal states assign to
// it.
func (c *WorkerCommands) Loads() []Load {
	state := c.cluster.State()
	owned := map[string][]route.Partition{}
	for _, p := range state.Partitions() {
		if owner := state.Topics[p.Topic].Owner(p.Partition); owner != "" {
			owned[owner] = append(owned[owner], p)
		}
	}

	_, options := c.planner.workers(state, true)
	occupied := map[string]bool{}
	draining := c.pool.draining()
	active := 0
	if options.MaxActive > 0 {
		occupied = c.pool.owners(c.share)
	}
	for id := range owned {
		occupied[id] = true
	}
	for id := range occupied {
		if state.Workers[id].Usable() {
			active++
		}
	}

	var out []Load
	silent := c.planner.silent()
	for _, id := range slices.Sorted(maps.Keys(state.Workers)) {
		w := state.Workers[id]
		w.Draining = w.Draining || draining[id]
		entry := Load{Worker: w, Partitions: owned[id]}
		if options.MaxActive > 0 && !occupied[id] && w.Usable() {
			entry.Spare = active >= options.MaxActive
			if !entry.Spare {
				active++
			}
		}
		if at, is := silent[id]; is && w.Live && time.Since(at) >= minSilence {
			entry.Silent = time.Since(at).Truncate(time.Second)
		}
		for _, p := range entry.Partitions {
			if rate, ok := c.Rate(p); ok && entry.Silent == 0 {
				entry.Rate = Rate{Bytes: entry.Rate.Bytes + rate.Bytes, Messages: entry.Rate.Messages + rate.Messages}
			}
		}
		out = append(out, entry)
	}
	return out
}

// Rate returns a partition's most recent rate, or false if it has not been measured.
func (c *WorkerCommands) Rate(p route.Partition) (Rate, bool) {
	found, ok := c.loads.get(p)
	return found.latest, ok
}

// LiveWorkers returns the IDs of the live workers, in no particular order.
func (c *WorkerCommands) LiveWorkers() (ids []string) {
	for id, w := range c.cluster.State().Workers {
		if w.Live {
			ids = append(ids, id)
		}
	}
	return ids
}
