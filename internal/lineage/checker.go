package lineage

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/causeway-mirror/causeway/internal/backoff"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/offsets"
)

// CheckerConfig configures a Checker.
type CheckerConfig struct {
	Interval time.Duration // time between periodic checks for loops that other routes have created or removed
	Wait     time.Duration // how long a new partition waits for its check before it starts unchecked
}

// CheckerDeps are the dependencies that the worker provides to a Checker.
type CheckerDeps struct {
	Watch *Watch
	Store offsets.Store
	// ProducerID returns the route with its producer ID, and allocates one if there is none.
	ProducerID func(context.Context) (offsets.Route, error)
	// Assigned returns the source topics of this worker. It is called with the Checker's lock held.
	Assigned func() map[string]bool
	// StopRejected stops the running partitions of the topics in Watch.Rejected.
	StopRejected func(context.Context)
	// Wake requests another attempt to start partitions, because a loop check has made progress or a topic's wait has
	// timed out. It must not block.
	Wake func()
}

// Step is one of the two phases of a topic's loop check.
type Step int8

// These are the phases of a loop check, in order.
const (
	StepAdmit   Step = iota + 1 // read the lineage records, before the target topic is created
	StepDeclare                 // write this route's lineage record, after the target topic exists
)

// progress is the state of one topic's loop check.
type progress struct {
	target          string
	requested, done Step
	deadline        time.Time // when the topic stops waiting; zero until it starts to wait
}

// Checker decides whether a topic may start or must wait for loop detection. There is one for each route on a worker.
// It is safe for concurrent use.
//
// Lineage records are stored as consumer group offsets, so reading them requires the group coordinators. Copying records
// does not require the coordinators and should not wait for them. The checks therefore run in the background, in
// Checker.Run. The goroutine that starts partitions only queues the checks and reads their results:
//
//   - A partition with a checkpoint starts at once. If its topic's check then finds a loop, the partition is stopped.
//   - A new partition waits for the check, for at most CheckerConfig.Wait. So does every partition of a topic that an earlier
//     check has rejected, because it would otherwise copy records in a loop for a moment after each restart.
//   - A new partition that skips source records, or whose target is not empty, also waits until the route's lineage record
//     has been read, without a time limit. Package recovery needs that record to detect a lost checkpoint.
type Checker struct {
	cfg    CheckerConfig
	deps   CheckerDeps
	queued chan struct{}
	newIDs chan struct{} // triggers the periodic check early, to add new producer IDs to the lineage records

	mu     sync.Mutex // guards the fields below
	ends   Identity
	topics map[string]*progress // by source topic
}

// NewChecker returns a Checker. It does no I/O.
func NewChecker(cfg CheckerConfig, deps CheckerDeps) *Checker {
	return &Checker{
		cfg:    cfg,
		deps:   deps,
		queued: make(chan struct{}, 1),
		newIDs: make(chan struct{}, 1),
		topics: map[string]*progress{},
	}
}

// Request queues one phase of the loop check for topics, given as source topic → target topic. It returns the source
// topics that must wait until that phase has finished. It does not block.
func (c *Checker) Request(step Step, ends Identity, topics map[string]string) (waiting []string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.ends.sameClusters(ends) { // a cluster was replaced, so every topic needs a new check and a new lineage record
		clear(c.topics)
	}
	c.ends = ends
	now := time.Now()
	shortest := c.cfg.Wait
	for topic, target := range topics {
		check := c.topics[topic]
		if check == nil || check.target != target {
			check = &progress{target: target}
			c.topics[topic] = check
		}
		if check.done >= step {
			continue
		}
		if check.deadline.IsZero() {
			check.deadline = now.Add(c.cfg.Wait)
		}
		check.requested = max(check.requested, step)
		backoff.Wake(c.queued)
		if left := check.deadline.Sub(now); left > 0 {
			waiting = append(waiting, topic)
			shortest = min(shortest, left)
		}
	}
	if len(waiting) > 0 {
		time.AfterFunc(shortest, c.deps.Wake)
	}
	return waiting
}

// Exempt returns the checkpoints of the partitions that may start before their topic's loop check has finished. The
// argument lists the partitions by source topic. If the checkpoints cannot be loaded, the partitions wait for the loop
// check, as new partitions do.
func (c *Checker) Exempt(
	ctx context.Context, waiting map[string][]route.Partition,
) map[route.Partition]offsets.Checkpoint {
	if len(waiting) == 0 {
		return nil
	}
	looping, err := c.looping().Get(ctx, slices.Collect(maps.Keys(waiting)))
	if err != nil {
		return nil
	}

	var byTopic [][]route.Partition
	for topic, parts := range waiting {
		if !looping[topic] {
			byTopic = append(byTopic, parts)
		}
	}

	exempt, err := c.deps.Store.Load(ctx, slices.Concat(byTopic...))
	if err != nil && !errors.Is(err, offsets.ErrUnavailable) { // one unreadable checkpoint must not delay other topics
		exempt = map[route.Partition]offsets.Checkpoint{}
		for _, parts := range byTopic {
			stored, _ := c.deps.Store.Load(ctx, parts) // an error is reported later, when the partitions start
			maps.Copy(exempt, stored)
		}
	}
	return exempt
}

// AddProducers passes a topic's producer IDs to Watch.AddProducers. newIDs means that one of the IDs was just allocated, so
// that the lineage record should be written soon. AddProducers does not block.
func (c *Checker) AddProducers(topic string, producers []int64, newIDs bool) {
	c.deps.Watch.AddProducers(topic, producers...)
	if newIDs {
		backoff.Wake(c.newIDs)
	}
}

// Run runs the requested loop checks, and repeats the checks of all topics periodically, until ctx ends.
func (c *Checker) Run(ctx context.Context) {
	tick := time.NewTicker(c.cfg.Interval)
	defer tick.Stop()
	for {
		select {
		case <-c.queued:
			c.runStep(ctx, StepAdmit)
			c.runStep(ctx, StepDeclare)
		case <-c.newIDs:
			c.review(ctx)
		case <-tick.C:
			c.review(ctx)
		case <-ctx.Done():
			return
		}
	}
}

func (c *Checker) runStep(ctx context.Context, step Step) {
	ends, topics := c.due(step)
	if len(topics) == 0 {
		return
	}
	var rejected map[string]*LoopError
	if step == StepAdmit {
		rejected = c.deps.Watch.Admit(ctx, c.withProducerID(ctx, ends), topics)
	} else {
		rejected = c.deps.Watch.Declare(ctx, topics)
	}
	c.deps.StopRejected(ctx)
	c.storeRejected(ctx, slices.Collect(maps.Keys(topics)))
	c.finish(step, topics, rejected)
	c.deps.Wake()
}

// due returns the topics whose loop check is waiting for the given phase to run. It omits the topics that have left
// this worker during the first phase, because a failback may have deleted their lineage records since.
func (c *Checker) due(step Step) (Identity, map[string]string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	topics := map[string]string{}
	for topic, check := range c.topics {
		if check.requested >= step && check.done == step-1 {
			topics[topic] = check.target
		}
	}
	if step == StepDeclare && len(topics) > 0 {
		assigned := c.deps.Assigned()
		maps.DeleteFunc(topics, func(topic, _ string) bool { return !assigned[topic] })
	}
	return c.ends, topics
}

// finish marks a phase of the loop check as done for the given topics.
func (c *Checker) finish(step Step, topics map[string]string, rejected map[string]*LoopError) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for topic, target := range topics {
		if check := c.topics[topic]; check != nil && check.target == target {
			check.done = step
			if rejected[topic] != nil {
				check.deadline = time.Time{} // the next phase may be requested much later, and gets its own timeout
			}
		}
	}
}

// review repeats the loop check for the assigned topics, and discards the state of all other topics.
func (c *Checker) review(ctx context.Context) {
	r, err := c.deps.Store.Route(ctx)
	if err != nil { // a store failure is reported by the next checkpoint commit
		return
	}
	var checked []string // the topics whose lineage records have been read
	c.deps.Watch.Review(ctx, r.ProducerID, func() map[string]bool {
		c.mu.Lock()
		defer c.mu.Unlock()
		assigned := c.deps.Assigned()
		for topic, check := range c.topics {
			if !assigned[topic] {
				delete(c.topics, topic)
			} else if check.done >= StepAdmit {
				checked = append(checked, topic)
			}
		}
		return assigned
	})
	c.deps.StopRejected(ctx)
	c.storeRejected(ctx, checked)
}

// withProducerID allocates the route's producer ID if there is none yet. A topic's first lineage record then contains the
// producer ID before the first record is written. If the checkpoints are lost later, the producer ID identifies the
// route's records on the target.
func (c *Checker) withProducerID(ctx context.Context, ends Identity) Identity {
	if ends.Producer >= 0 {
		return ends
	}
	ctx, cancel := context.WithTimeout(ctx, c.cfg.Wait)
	defer cancel()
	if r, err := c.deps.ProducerID(ctx); err == nil { // an error is reported later, when the partitions start
		ends.Producer = r.ProducerID
	}
	return ends
}

// storeRejected records in the store which of the checked topics would form a loop. A failed write is retried by the
// next periodic check.
func (c *Checker) storeRejected(ctx context.Context, checked []string) {
	rejected := c.deps.Watch.Rejected()
	_ = c.looping().Update(ctx, checked, func(topic string, _, _ bool) (bool, bool) {
		return true, rejected[topic] != nil
	})
}

// looping holds the source topics that would form a replication loop, according to the last check.
func (c *Checker) looping() offsets.Table[bool] {
	return offsets.Table[bool]{Store: c.deps.Store, Name: "looping-topics"}
}
