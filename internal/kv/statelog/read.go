package statelog

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/causeway-mirror/causeway/internal/backoff"
	"github.com/causeway-mirror/causeway/internal/kv"
)

// read prepares the topic and then applies its records until ctx ends.
func (l *Log) read(ctx context.Context) {
	for retry := backoff.New(50*time.Millisecond, 5*time.Second); ; {
		err := l.prepare(ctx)
		if !errors.Is(err, errCreated) { // creating the topic is part of a normal first start
			l.update(func() { l.prepared, l.problem = err == nil, err })
		}
		if err == nil {
			break
		}
		if retry.Wait(ctx) != nil {
			return
		}
	}
	l.running.Go(func() { backoff.Every(ctx, l.cfg.InspectInterval, func() { l.inspect(ctx) }) })
	l.client.AddConsumePartitions(map[string]map[int32]kgo.Offset{l.cfg.Topic: {0: kgo.NewOffset().At(0)}})
	for {
		fetches := l.client.PollFetches(ctx)
		if ctx.Err() != nil || fetches.IsClientClosed() {
			return
		}
		l.update(func() { fetches.EachPartition(func(p kgo.FetchTopicPartition) { l.applyLocked(&p.FetchPartition) }) })
	}
}

// applyLocked processes one fetch response.
func (l *Log) applyLocked(p *kgo.FetchPartition) {
	_, truncated := errors.AsType[*kgo.ErrDataLoss](p.Err)
	switch {
	case l.damage != nil:
		return
	case truncated, errors.Is(p.Err, kerr.OffsetOutOfRange), p.Err == nil && p.LogStartOffset > 0:
		l.damage = l.lost()
		return
	case p.Err != nil:
		l.problem = l.explain("Read", p.Err)
	}
	for _, k := range p.Records {
		if k.Offset > l.position {
			l.gaps++
			l.complete = false
		}
		l.position = k.Offset + 1
		l.applyRecordLocked(k)
	}
	if len(p.Records) > 0 {
		l.complete = l.complete || l.position >= p.HighWatermark
		for w := range l.watches {
			w.notifyLocked()
		}
	}
}

func (l *Log) applyRecordLocked(k *kgo.Record) {
	r, err := decode(k)
	if err != nil {
		l.foreign[string(k.Key)] = fmt.Errorf("%w: %s: the record at offset %d with the key %.300q cannot be read: %w; "+
			"if it is not Causeway's, produce a tombstone for that key", kv.ErrDamaged, l, k.Offset, k.Key, err)
		return
	}
	delete(l.foreign, string(k.Key))
	r.value = bytes.Clone(r.value) // otherwise one small value would keep a whole fetch response in memory
	if !l.table.apply(r) {
		return
	}
	if _, waiting := l.pending[proposal{r.slot, r.version}]; waiting {
		l.pending[proposal{r.slot, r.version}] = true
	}
	for w := range l.watches {
		if strings.HasPrefix(r.key, w.prefix) {
			w.changed[r.key] = true
		}
	}
}

// recovery is the procedure after the loss of the state.
const recovery = "stop all processes, delete the topic, and start them again with route.start (--start) set to target"

// lost returns the error for a topic that no longer has all of its records.
func (l *Log) lost() error {
	return fmt.Errorf("%w: %s was truncated or recreated, so checkpoints and settings are lost; %s", kv.ErrDamaged, l, recovery)
}

// Get implements kv.Store.
func (l *Log) Get(ctx context.Context, keys ...string) (map[string]kv.Entry, error) {
	if err := l.sync(ctx); err != nil {
		return nil, err
	}
	return l.Peek(ctx, keys...)
}

// Peek implements kv.Store. It makes no round trip to the topic.
func (l *Log) Peek(ctx context.Context, keys ...string) (map[string]kv.Entry, error) {
	found := map[string]kv.Entry{}
	err := l.await(ctx, func() bool {
		if !l.complete {
			return false
		}
		for _, key := range keys {
			if value := l.table.value(key); value != nil {
				found[key] = kv.Entry{Value: value, Revision: l.table.current[key].offset}
			}
		}
		return true
	})
	return found, err
}

// Keys implements kv.Store.
func (l *Log) Keys(ctx context.Context, prefix string) (keys []string, err error) {
	if err = l.sync(ctx); err != nil {
		return nil, err
	}
	err = l.await(ctx, func() bool {
		if !l.complete {
			return false
		}
		for key := range l.table.current {
			if rest, ok := strings.CutPrefix(key, prefix); ok && l.table.value(key) != nil {
				keys = append(keys, rest)
			}
		}
		return true
	})
	return keys, err
}

// watch implements kv.Watch.
type watch struct {
	log     *Log
	prefix  string
	ready   chan struct{}
	changed map[string]bool // guarded by log.mu
}

// Watch implements kv.Store.
func (l *Log) Watch(prefix string) kv.Watch {
	w := &watch{log: l, prefix: prefix, ready: make(chan struct{}, 1), changed: map[string]bool{}}
	l.mu.Lock()
	defer l.mu.Unlock()
	for key := range l.table.current {
		if strings.HasPrefix(key, prefix) {
			w.changed[key] = true
		}
	}
	l.watches[w] = true
	w.notifyLocked()
	return w
}

func (w *watch) notifyLocked() {
	if len(w.changed) > 0 {
		backoff.Wake(w.ready)
	}
}

// Ready implements kv.Watch.
func (w *watch) Ready() <-chan struct{} { return w.ready }

// Take implements kv.Watch. It returns nothing while the process is still reading a compacted part of the topic, or
// while the topic is damaged.
func (w *watch) Take() map[string][]byte {
	l := w.log
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.complete || l.damageLocked() != nil || len(w.changed) == 0 {
		return nil
	}
	values := make(map[string][]byte, len(w.changed))
	for key := range w.changed {
		values[key[len(w.prefix):]] = l.table.value(key)
	}
	w.changed = map[string]bool{}
	return values
}

// Close implements kv.Watch.
func (w *watch) Close() {
	w.log.mu.Lock()
	defer w.log.mu.Unlock()
	delete(w.log.watches, w)
}
