package connector

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/causeway-mirror/causeway/internal/loops"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/offsets"
)

// Loop markers are consumer group offsets, so they depend on the group coordinators, which copying does not need. All
// marker requests therefore run in circleLoop. The control loop, which starts partitions, only queues loop checks and
// reads their results:
//
//   - A partition with a checkpoint starts at once. If its topic's check then finds a loop, the partition is stopped.
//   - A new partition waits for the check, for at most Config.LoopWait. So does every partition of a topic that an
//     earlier check has rejected, because it would otherwise copy records in a loop for a moment after each restart.
//   - With Config.DropLoops every topic waits without a limit. The markers then decide which records are copied.

// reasonLoopCheck is the status reason of a partition that waits for its loop check.
const reasonLoopCheck = "waiting for loop detection, which needs the group coordinators of the source and target clusters"

// loopStep is one step of a topic's loop check.
type loopStep int8

const (
	stepAdmit   loopStep = iota + 1 // read the markers, before the target topic is created
	stepDeclare                     // write this route's marker, after the target topic exists
)

// loopCheck is the progress of one topic's loop check.
type loopCheck struct {
	target          string
	requested, done loopStep
	deadline        time.Time // when the topic stops waiting; zero until it begins to wait
}

// loopChecks is the queue between the control loop and circleLoop.
type loopChecks struct {
	queued chan struct{}
	newIDs chan struct{} // requests a review, which adds new producer IDs to the markers

	mu     sync.Mutex // guards the fields below; taken before Connector.mu
	ends   loops.Ends
	topics map[string]*loopCheck // by source topic
}

func newLoopChecks() *loopChecks {
	return &loopChecks{queued: make(chan struct{}, 1), newIDs: make(chan struct{}, 1), topics: map[string]*loopCheck{}}
}

// request queues a step for topics, given as source topic → target topic. It returns the deadlines of the topics for
// which the step is not done yet.
func (q *loopChecks) request(step loopStep, ends loops.Ends, topics map[string]string, wait time.Duration) map[string]time.Time {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.ends = ends
	unfinished, now := map[string]time.Time{}, time.Now()
	for topic, target := range topics {
		check := q.topics[topic]
		if check == nil || check.target != target {
			check = &loopCheck{target: target}
			q.topics[topic] = check
		}
		if check.done >= step {
			continue
		}
		if check.deadline.IsZero() {
			check.deadline = now.Add(wait)
		}
		check.requested, unfinished[topic] = max(check.requested, step), check.deadline
	}
	if len(unfinished) > 0 {
		select {
		case q.queued <- struct{}{}:
		default:
		}
	}
	return unfinished
}

// due returns the topics for which step is the next requested step.
func (q *loopChecks) due(step loopStep) (loops.Ends, map[string]string) {
	q.mu.Lock()
	defer q.mu.Unlock()
	topics := map[string]string{}
	for topic, check := range q.topics {
		if check.requested >= step && check.done == step-1 {
			topics[topic] = check.target
		}
	}
	return q.ends, topics
}

// finish marks a step as done.
func (q *loopChecks) finish(step loopStep, topics map[string]string, rejected map[string]*loops.RefusedError) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for topic, target := range topics {
		if check := q.topics[topic]; check != nil && check.target == target {
			check.done = step
			if rejected[topic] != nil {
				check.deadline = time.Time{} // its next step may come much later, and needs its own wait
			}
		}
	}
}

// retain forgets the topics that are not assigned to this worker, and returns the assigned ones. It also returns those
// of them whose markers have been read.
func (q *loopChecks) retain(assigned func() map[string]bool) (topics map[string]bool, checked []string) {
	q.mu.Lock()
	defer q.mu.Unlock()
	topics = assigned()
	maps.DeleteFunc(q.topics, func(topic string, _ *loopCheck) bool { return !topics[topic] })
	for topic, check := range q.topics {
		if check.done >= stepAdmit {
			checked = append(checked, topic)
		}
	}
	return topics, checked
}

// checkLoops requests a step for the topics that are being started. It excludes those that must wait for the step and
// those that would be copied in a loop. It reports whether any topic remains.
func (c *Connector) checkLoops(ctx context.Context, step loopStep, ends loops.Ends, byTopic map[string]*pair) bool {
	topics := make(map[string]string, len(byTopic))
	for name, t := range byTopic {
		if t.topic.Source != "" {
			topics[name] = t.topic.Target
		}
	}
	unfinished := c.admin.loopChecks.request(step, ends, topics, c.cfg.LoopWait)
	if !c.cfg.DropLoops {
		maps.DeleteFunc(unfinished, func(_ string, deadline time.Time) bool { return time.Now().After(deadline) })
		c.markResumed(ctx, byTopic, slices.Collect(maps.Keys(unfinished)))
		if len(unfinished) > 0 {
			time.AfterFunc(time.Until(slices.MinFunc(slices.Collect(maps.Values(unfinished)), time.Time.Compare)), c.signal)
		}
	}
	rejected, remaining := c.admin.loops.Refused(), false
	for name := range topics {
		_, waits := unfinished[name]
		switch t := byTopic[name]; {
		case rejected[name] != nil:
			c.leaveOut(t, &haltError{rejected[name]})
		case waits:
			c.excludeWaiting(t)
		}
		remaining = remaining || byTopic[name].topic.Source != ""
	}
	return remaining
}

// excludeWaiting removes the partitions that must wait for the loop check from this start attempt.
func (c *Connector) excludeWaiting(t *pair) {
	c.mu.Lock()
	defer c.mu.Unlock()
	t.parts = slices.DeleteFunc(t.parts, func(p *partition) bool {
		_, resumed := t.resumed[p.source]
		if !resumed {
			p.reason = reasonLoopCheck
		}
		return !resumed
	})
	if len(t.parts) == 0 {
		t.topic.Source = ""
	}
}

// markResumed sets pair.resumed for the named topics. If the store fails, the topics wait as if they were new.
func (c *Connector) markResumed(ctx context.Context, byTopic map[string]*pair, names []string) {
	names = slices.DeleteFunc(names, func(name string) bool { return byTopic[name].resumed != nil })
	if len(names) == 0 {
		return
	}
	r, err := c.deps.Store.Route(ctx)
	if err != nil {
		return
	}
	names = slices.DeleteFunc(names, func(name string) bool { return slices.Contains(r.Looping, name) })
	load := func(names ...string) error {
		var keys []route.Partition
		for _, name := range names {
			for _, p := range byTopic[name].parts {
				keys = append(keys, p.source)
			}
		}
		known, err := c.deps.Store.Load(ctx, keys)
		for _, name := range names {
			byTopic[name].resumed = known
		}
		return err
	}
	if err := load(names...); err != nil && !errors.Is(err, offsets.ErrUnavailable) {
		for _, name := range names { // one unreadable checkpoint must not delay the other topics
			_ = load(name) // startTopic reports the error
		}
	}
}

// runLoopChecks runs the requested steps and wakes the control loop after each.
func (c *Connector) runLoopChecks(ctx context.Context) {
	for _, step := range []loopStep{stepAdmit, stepDeclare} {
		ends, topics := c.admin.loopChecks.due(step)
		if len(topics) == 0 {
			continue
		}
		var rejected map[string]*loops.RefusedError
		if step == stepAdmit {
			rejected = c.admin.loops.Admit(ctx, c.withProducerID(ctx, ends), topics)
		} else {
			rejected = c.admin.loops.Declare(ctx, topics)
		}
		c.stopLooping(ctx)
		c.storeLooping(ctx, slices.Collect(maps.Keys(topics)))
		c.admin.loopChecks.finish(step, topics, rejected)
		c.signal()
	}
}

// withProducerID takes the route's producer ID if there is none yet, so that a topic's first marker has the ID before the
// first record is written. After a loss of the checkpoints, the ID shows which records are the route's.
func (c *Connector) withProducerID(ctx context.Context, ends loops.Ends) loops.Ends {
	if ends.Producer >= 0 {
		return ends
	}
	ctx, cancel := context.WithTimeout(ctx, c.cfg.LoopWait)
	defer cancel()
	if r, err := c.producerID(ctx); err == nil { // the start of the partitions reports an error
		ends.Producer = r.ProducerID
	}
	return ends
}

// storeLooping records in the store which of the checked topics are rejected. The next review repeats a failed write.
func (c *Connector) storeLooping(ctx context.Context, checked []string) {
	rejected := slices.DeleteFunc(slices.Collect(maps.Keys(c.admin.loops.Refused())), func(topic string) bool {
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
