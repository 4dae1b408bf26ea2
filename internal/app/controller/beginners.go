package controller

import (
	"context"
	"fmt"
	"strconv"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
	"golang.org/x/sync/errgroup"

	"github.com/causeway-mirror/causeway/internal/api"
	"github.com/causeway-mirror/causeway/internal/route"
)

const (
	beginEvery = 100 * time.Millisecond // how often a new owner is asked whether it has begun
	beginKept  = 10 * beginEvery        // how long it is asked after somebody wanted to know it last
)

// beginners finds out whether the new owners of partitions that move have begun. While nobody wants to know that of any, nobody is asked.
type beginners struct {
	workers *workerPool
	log     hclog.Logger
	kick    chan struct{}

	mu     sync.Mutex
	wanted map[beginner]time.Time // guarded by mu; who is asked about, with when somebody wanted to know it last
	begun  map[beginner]bool      // guarded by mu; of those
}

// beginner is a worker with a partition that is new to it.
type beginner struct {
	worker    string
	partition route.Partition
}

func newBeginners(workers *workerPool, log hclog.Logger) *beginners {
	return &beginners{workers: workers, log: log, kick: make(chan struct{}, 1), wanted: map[beginner]time.Time{}, begun: map[beginner]bool{}}
}

// Begun says whether a worker is known to mirror a partition, or to have a reason not to that waiting does not mend. It waits for nothing.
func (b *beginners) Begun(topic, partition, worker string) bool {
	n, err := strconv.ParseInt(partition, 10, 32)
	if err != nil {
		return true // no partition of ours
	}
	who := beginner{worker, route.Partition{Topic: topic, Partition: int32(n)}}
	b.mu.Lock()
	defer b.mu.Unlock()
	now := time.Now()
	if now.Sub(b.wanted[who]) > beginKept { // what it said when the partition came to it before says nothing of now
		delete(b.begun, who)
	}
	b.wanted[who] = now
	select {
	case b.kick <- struct{}{}:
	default:
	}
	return b.begun[who]
}

// run asks until ctx ends.
func (b *beginners) run(ctx context.Context) {
	tick := time.NewTicker(beginEvery)
	defer tick.Stop()
	for {
		select {
		case <-b.kick:
		case <-ctx.Done():
			return
		}
		b.ask(ctx)
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
	}
}

// ask asks each worker concerned about each topic concerned.
func (b *beginners) ask(ctx context.Context) {
	type question struct{ worker, topic string }
	questions := map[question]bool{}
	b.mu.Lock()
	for who, at := range b.wanted {
		if time.Since(at) > beginKept {
			delete(b.wanted, who)
			delete(b.begun, who)
		} else if !b.begun[who] {
			questions[question{who.worker, who.partition.Topic}] = true
		}
	}
	b.mu.Unlock()
	if len(questions) == 0 {
		return
	}
	clients, err := b.workers.clients(ctx)
	if err != nil {
		b.log.Debug("failed to query the new owners", "error", err)
		return
	}
	var queries errgroup.Group
	queries.SetLimit(workersAtOnce)
	for q := range questions {
		if c := clients[q.worker]; c != nil {
			queries.Go(func() error { return b.askOne(ctx, q.worker, q.topic, c) })
		}
	}
	if err = queries.Wait(); err != nil {
		b.log.Debug("failed to query a new owner", "error", err)
	}
}

func (b *beginners) askOne(ctx context.Context, worker, topic string, c workerClient) error {
	parts, err := c.Partitions(ctx, topic)
	if err != nil {
		return fmt.Errorf("worker %s: %w", worker, err)
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	for i := range parts {
		p := &parts[i]
		switch p.State {
		case api.StateMirroring, api.StateHalted, api.StatePaused:
		default:
			if !p.DegradedOnlyByRisk() {
				continue
			}
		}
		who := beginner{worker, route.Partition{Topic: p.Topic, Partition: p.Partition}}
		if _, asked := b.wanted[who]; asked {
			b.begun[who] = true
		}
	}
	return nil
}
