// Package loopcheck decides when a topic may start with respect to replication loops. Package loops finds the loops.
//
// Loop markers are consumer group offsets, so they depend on the group coordinators, which copying does not need. The
// checks therefore run in Checker.Run. The goroutine that starts partitions only queues them and reads their results:
//
//   - A partition with a checkpoint starts at once. If its topic's check then finds a loop, the partition is stopped.
//   - A new partition waits for the check, for at most Config.Wait. So does every partition of a topic that an
//     earlier check has rejected, because it would otherwise copy records in a loop for a moment after each restart.
//   - With Config.Drop every topic waits without a limit. The markers then decide which records are copied.
package loopcheck

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/causeway-mirror/causeway/connector/halt"
	"github.com/causeway-mirror/causeway/internal/loops"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/offsets"
)

// Config configures a Checker.
type Config struct {
	Interval time.Duration // between reviews, which detect loops that other routes have created or removed
	Wait     time.Duration // how long a new partition waits for its check before it starts unchecked
	Drop     bool          // omit looping batches instead of rejecting the topic
}

// Deps connect a Checker to its worker.
type Deps struct {
	Watch *loops.Watch
	Store offsets.Store
	// ProducerID returns the route with its producer ID, and allocates one if there is none.
	ProducerID func(context.Context) (offsets.Route, error)
	// Assigned returns the source topics of this worker. It is called with the Checker's lock held.
	Assigned func() map[string]bool
	// StopRejected stops the running partitions of the topics in Watch.Rejected.
	StopRejected func(context.Context)
	// Wake requests another start attempt, because a step has finished or a wait has expired. It must not block.
	Wake func()
}

// Step is one step of a topic's loop check.
type Step int8

// The steps, in order.
const (
	Admit   Step = iota + 1 // read the markers, before the target topic is created
	Declare                 // write this route's marker, after the target topic exists
)

// progress is the state of one topic's loop check.
type progress struct {
	target          string
	requested, done Step
	deadline        time.Time // when the topic stops waiting; zero until it starts to wait
}

// Checker runs the loop checks of one route on one worker. It is safe for concurrent use.
type Checker struct {
	cfg    Config
	deps   Deps
	queued chan struct{}
	newIDs chan struct{} // requests a review, which adds new producer IDs to the markers

	mu     sync.Mutex // guards the fields below
	ends   loops.Identity
	topics map[string]*progress // by source topic
}

// New returns a Checker. It does no I/O.
func New(cfg Config, deps Deps) *Checker {
	return &Checker{
		cfg: cfg, deps: deps, queued: make(chan struct{}, 1), newIDs: make(chan struct{}, 1), topics: map[string]*progress{},
	}
}

// Request queues a step for topics, given as source topic → target topic. It returns the source topics that must wait
// for the step. It does not block.
func (c *Checker) Request(step Step, ends loops.Identity, topics map[string]string) (waiting []string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.ends = ends
	now, shortest := time.Now(), c.cfg.Wait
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
		signal(c.queued)
		if left := check.deadline.Sub(now); left > 0 || c.cfg.Drop {
			waiting, shortest = append(waiting, topic), min(shortest, left)
		}
	}
	if len(waiting) > 0 && !c.cfg.Drop {
		time.AfterFunc(shortest, c.deps.Wake)
	}
	return waiting
}

func signal(ch chan<- struct{}) {
	select {
	case ch <- struct{}{}:
	default:
	}
}

// Exempt returns the checkpoints of those partitions that may start although their topic is waiting. The partitions are
// given by source topic. If the store fails, they wait as if they were new.
func (c *Checker) Exempt(ctx context.Context, waiting map[string][]route.Partition) map[route.Partition]offsets.Checkpoint {
	if c.cfg.Drop || len(waiting) == 0 {
		return nil
	}
	r, err := c.deps.Store.Route(ctx)
	if err != nil {
		return nil
	}
	var byTopic [][]route.Partition
	for topic, parts := range waiting {
		if !slices.Contains(r.Looping, topic) {
			byTopic = append(byTopic, parts)
		}
	}
	exempt, err := c.deps.Store.Load(ctx, slices.Concat(byTopic...))
	if err != nil && !errors.Is(err, offsets.ErrUnavailable) { // one unreadable checkpoint must not delay other topics
		exempt = map[route.Partition]offsets.Checkpoint{}
		for _, parts := range byTopic {
			stored, _ := c.deps.Store.Load(ctx, parts) // the start of the partitions reports the error
			maps.Copy(exempt, stored)
		}
	}
	return exempt
}

// Announce passes the producer IDs of a topic to the routes that read its target. Call it before anything is sent with
// these IDs. newIDs means that one of them was just allocated. The error is a *halt.Error if the topic must not start.
func (c *Checker) Announce(ctx context.Context, topic string, ids []int64, newIDs bool) error {
	err := c.deps.Watch.Announce(ctx, topic, ids...)
	if _, rejected := errors.AsType[*loops.LoopError](err); rejected || errors.Is(err, loops.ErrUnannounced) {
		return halt.Wrap(err)
	}
	if newIDs {
		signal(c.newIDs)
	}
	return err
}

// Run runs the requested steps and the periodic reviews until ctx ends.
func (c *Checker) Run(ctx context.Context) {
	tick := time.NewTicker(c.cfg.Interval)
	defer tick.Stop()
	for {
		select {
		case <-c.queued:
			c.runStep(ctx, Admit)
			c.runStep(ctx, Declare)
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
	var rejected map[string]*loops.LoopError
	if step == Admit {
		rejected = c.deps.Watch.Admit(ctx, c.withProducerID(ctx, ends), topics)
	} else {
		rejected = c.deps.Watch.Declare(ctx, topics)
	}
	c.deps.StopRejected(ctx)
	c.storeRejected(ctx, slices.Collect(maps.Keys(topics)))
	c.finish(step, topics, rejected)
	c.deps.Wake()
}

// due returns the topics for which step is the next requested step.
func (c *Checker) due(step Step) (loops.Identity, map[string]string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	topics := map[string]string{}
	for topic, check := range c.topics {
		if check.requested >= step && check.done == step-1 {
			topics[topic] = check.target
		}
	}
	return c.ends, topics
}

// finish marks a step as done.
func (c *Checker) finish(step Step, topics map[string]string, rejected map[string]*loops.LoopError) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for topic, target := range topics {
		if check := c.topics[topic]; check != nil && check.target == target {
			check.done = step
			if rejected[topic] != nil {
				check.deadline = time.Time{} // its next step may come much later, and needs its own wait
			}
		}
	}
}

// review checks the assigned topics again, and forgets the others.
func (c *Checker) review(ctx context.Context) {
	r, err := c.deps.Store.Route(ctx)
	if err != nil { // the next commit reports a store that has failed
		return
	}
	var checked []string // the topics whose markers have been read
	c.deps.Watch.Review(ctx, r.ProducerID, func() map[string]bool {
		c.mu.Lock()
		defer c.mu.Unlock()
		assigned := c.deps.Assigned()
		for topic, check := range c.topics {
			if !assigned[topic] {
				delete(c.topics, topic)
			} else if check.done >= Admit {
				checked = append(checked, topic)
			}
		}
		return assigned
	})
	c.deps.StopRejected(ctx)
	c.storeRejected(ctx, checked)
}

// withProducerID allocates the route's producer ID if there is none yet, so that a topic's first marker has the ID
// before the first record is written. If the checkpoints are lost later, the ID identifies the route's records.
func (c *Checker) withProducerID(ctx context.Context, ends loops.Identity) loops.Identity {
	if ends.Producer >= 0 {
		return ends
	}
	ctx, cancel := context.WithTimeout(ctx, c.cfg.Wait)
	defer cancel()
	if r, err := c.deps.ProducerID(ctx); err == nil { // the start of the partitions reports an error
		ends.Producer = r.ProducerID
	}
	return ends
}

// storeRejected records in the store which of the checked topics are rejected. The next review repeats a failed write.
func (c *Checker) storeRejected(ctx context.Context, checked []string) {
	rejected := slices.DeleteFunc(slices.Collect(maps.Keys(c.deps.Watch.Rejected())), func(topic string) bool {
		return !slices.Contains(checked, topic)
	})
	for {
		r, err := c.deps.Store.Route(ctx)
		if err != nil {
			return
		}
		looping := slices.DeleteFunc(slices.Clone(r.Looping), func(topic string) bool { return slices.Contains(checked, topic) })
		looping = append(looping, rejected...)
		slices.Sort(looping)
		if slices.Equal(looping, r.Looping) {
			return
		}
		r.Looping = looping
		if err = c.deps.Store.SaveRoute(ctx, r); !errors.Is(err, offsets.ErrConflict) {
			return
		}
	}
}
