package helix

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/causeway-mirror/causeway/internal/ureplicator/zkconn"
)

const (
	// messagesPerTransaction limits the messages in one transaction. Larger transactions were no faster in benchmarks.
	messagesPerTransaction = 100
	// partitionsPerBatch limits a batch message so that it fits in a znode.
	partitionsPerBatch = 2000
	// staleChecks is how many times the controller looks for stale messages within one StaleAfter interval.
	staleChecks = 4
)

// dispatcher writes messages to the queues of instances. Only the goroutine of Leadership.run uses it.
type dispatcher struct {
	t *Leadership
	// deferred maps an instance to the resources that are waiting for free space in its queue.
	deferred map[string]map[string]bool
	stale    map[string]time.Time // message path → when the message was first found to be stale
	done     []string             // paths of the already processed messages in the controller's own queue
}

// send computes the transitions of the given resources and sends as many as fit in the instances' message queues.
func (d *dispatcher) send(ctx context.Context, resources []string) error {
	if err := d.acknowledge(ctx); err != nil {
		return err
	}
	var messages []*Message
	free := map[string]int{}
	for _, resource := range resources {
		for _, m := range d.compose(d.t.snap.decide(resource)) {
			if _, ok := free[m.Target]; !ok {
				free[m.Target] = d.t.c.cfg.MaxOutstanding - len(d.t.snap.queues[m.Target])
			}
			if free[m.Target] <= 0 {
				d.postpone(m)
				continue
			}
			free[m.Target]--
			messages = append(messages, m)
		}
	}
	return d.write(ctx, messages)
}

// compose builds the messages for the transitions of one resource, using batch messages where possible.
func (d *dispatcher) compose(transitions []transition) []*Message {
	now := time.Now()
	var messages []*Message
	var last transition
	for i, next := range transitions {
		n := len(messages)
		if i > 0 && next.batch && next.canBatchWith(last) && len(messages[n-1].Partitions) < partitionsPerBatch {
			messages[n-1].Partitions = append(messages[n-1].Partitions, next.partition)
			continue
		}
		m := newTransition(Message{
			Source:        d.t.c.cfg.Name,
			Target:        next.instance,
			TargetSession: next.session,
			Resource:      next.resource,
			From:          next.from,
			To:            next.to,
			Created:       now,
		}, next.partition)

		m.SourceSession = d.t.session.ID()
		m.Factory = next.factory
		m.Timeout = next.timeout
		m.Batch = next.batch
		messages = append(messages, m)
		last = next
	}
	return messages
}

// canBatchWith reports whether two transitions can be sent in the same batch message.
func (t transition) canBatchWith(o transition) bool {
	sameRecipient := t.instance == o.instance && t.session == o.session
	sameResource := t.resource == o.resource && t.factory == o.factory
	sameStates := t.from == o.from && t.to == o.to
	return o.batch && sameRecipient && sameResource && sameStates
}

// postpone handles a message that does not fit into an instance's queue. It records the message's resource, so that the
// controller tries again when the queue is shorter.
func (d *dispatcher) postpone(m *Message) {
	if d.deferred[m.Target] == nil {
		d.deferred[m.Target] = map[string]bool{}
	}
	d.deferred[m.Target][m.Resource] = true
}

// markDeferredDirty retries the resources whose messages did not fit into an instance's queue. It waits until that
// queue is half empty. Otherwise, the controller would recompute the transitions of all waiting resources after every
// deleted message.
func (d *dispatcher) markDeferredDirty() {
	d.t.mu.Lock()
	defer d.t.mu.Unlock()
	for instance, resources := range d.deferred {
		if len(d.t.snap.queues[instance]) > d.t.c.cfg.MaxOutstanding/2 {
			continue
		}
		for resource := range resources {
			d.t.snap.markDirty(resource)
		}
		delete(d.deferred, instance)
	}
}

// write creates the messages in batched transactions. It adds them to the cached cluster state immediately, so that the
// controller counts them as in flight without waiting for a watch event.
func (d *dispatcher) write(ctx context.Context, messages []*Message) error {
	ops := make([]Op, 0, len(messages))
	encodable := messages[:0]
	for _, m := range messages {
		data, err := m.record().Encode()
		if err != nil {
			d.t.log.Error("failed to encode Helix message; skipping it",
				"resource", m.Resource, "instance", m.Target, "error", err)
			continue
		}
		ops = append(ops, zkconn.CreateOp(d.t.cluster().message(m.Target, m.ID), data))
		encodable = append(encodable, m)
	}

	chunks := zkconn.Chunks(ops, messagesPerTransaction)
	starts := make([]int, len(chunks))
	for i, n := 0, 0; i < len(chunks); i++ {
		starts[i] = n
		n += len(chunks[i])
	}

	var mu sync.Mutex
	var sent, unknown []*Message
	err := d.t.session.Each(ctx, len(chunks), func(ctx context.Context, i int) error {
		all := encodable[starts[i] : starts[i]+len(chunks[i])]
		written, err := d.writeChunk(ctx, all, chunks[i])
		mu.Lock()
		defer mu.Unlock()
		sent = append(sent, written...)
		if errors.Is(err, ErrLost) {
			unknown = append(unknown, all...)
			return nil
		}
		return err
	})
	d.recordSent(sent, unknown)
	return err
}

// writeChunk writes messages in one transaction and returns those that were written. ErrLost means that the outcome is
// unknown.
func (d *dispatcher) writeChunk(ctx context.Context, messages []*Message, ops []Op) ([]*Message, error) {
	err := d.t.admin.transact(ctx, ops...)
	if err == nil {
		return messages, nil
	}
	if !isOpError(err) {
		return nil, err
	}
	if len(ops) == 1 { // for example, the instance's queue was deleted
		d.t.log.Warn("failed to write Helix message to the instance's queue",
			"instance", messages[0].Target, "resource", messages[0].Resource, "error", err)
		return nil, nil
	}

	var sent []*Message
	for i := range ops { // one operation made the transaction fail, so retry each operation separately
		written, err := d.writeChunk(ctx, messages[i:i+1], ops[i:i+1])
		if err != nil {
			return sent, err
		}
		sent = append(sent, written...)
	}
	return sent, nil
}

// recordSent adds sent messages to the cached cluster state. If it is unknown whether a message was written, recordSent
// schedules a read of the recipient's message queue. The controller reads the queue before it computes further
// transitions.
func (d *dispatcher) recordSent(sent, unknown []*Message) {
	c := d.t.cluster()
	d.t.mu.Lock()
	defer d.t.mu.Unlock()
	for _, m := range unknown {
		d.t.watcher.mark(znodeRef{c.messages(m.Target), true})
		d.t.snap.markDirty(m.Resource)
	}
	for _, m := range sent {
		d.t.watcher.addKnown(znodeRef{c.message(m.Target, m.ID), false})
		d.t.snap.setQueued(m.Target, m.ID, m, false)
		d.t.c.metrics.sent.Inc()
		d.t.c.metrics.transitions.Add(float64(len(m.Partitions)))
	}
}

// acknowledge deletes the processed messages from the controller's queue.
func (d *dispatcher) acknowledge(ctx context.Context) error {
	for ; len(d.done) > 0; d.done = d.done[1:] {
		if err := d.remove(ctx, d.done[0]); err != nil {
			return err
		}
	}
	return nil
}

// remove deletes a message. If an ACL denies the deletion, the message is left in place.
func (d *dispatcher) remove(ctx context.Context, path string) error {
	if err := d.t.admin.remove(ctx, path); !errors.Is(err, ErrDenied) {
		return err
	}
	return nil
}

// sweep deletes messages that have been stale for StaleAfter. Participants normally delete the messages that they
// reject. If a participant fails to do so, the message would permanently prevent its partition from moving.
func (d *dispatcher) sweep(ctx context.Context) error {
	now := time.Now()
	before := maps.Clone(d.stale)
	clear(d.stale)
	for instance, queue := range d.t.snap.queues {
		for id, m := range queue {
			if m == nil || !d.t.snap.isStale(instance, m) {
				continue
			}
			path := d.t.cluster().message(instance, id)
			since, seen := before[path]
			if !seen {
				since = now
			}
			d.stale[path] = since
		}
	}

	for _, path := range slices.Sorted(maps.Keys(d.stale)) {
		if now.Sub(d.stale[path]) < d.t.c.cfg.StaleAfter {
			continue
		}
		d.t.log.Warn("deleting stale Helix message", "path", path)
		d.t.c.metrics.stale.Inc()
		if err := d.remove(ctx, path); err != nil {
			return err
		}
	}
	return nil
}

// isStale reports whether a message can no longer be executed: it is addressed to another session, or none of its
// partitions is in the message's from-state.
func (s *snapshot) isStale(instance string, m *Message) bool {
	live := s.live[instance]
	if live == nil {
		return false // the queues of instances that are not live are ignored
	}
	if m.TargetSession != live.session && m.TargetSession != anySession {
		return true
	}
	return !slices.ContainsFunc(m.Partitions, func(partition string) bool {
		state, _ := s.state(m.Resource, partition, instance)
		return state == m.From
	})
}
