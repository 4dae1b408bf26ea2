package app

import (
	"context"
	"sync"
	"time"
)

// task is a goroutine that a process or a route cannot run without. Unlike in an errgroup, tasks are not canceled
// together. The caller stops them one by one, in the order that it needs. A nil task belongs to a role that the process
// does not have, and is always stopped.
type task struct {
	cancel func()
	done   chan struct{}
	err    error // set before done is closed
}

// start starts a task, which calls ended when it returns. The end of ctx does not cancel the task.
func start(ctx context.Context, run func(context.Context) error, ended func()) *task {
	ctx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	t := &task{cancel: cancel, done: make(chan struct{})}
	go func() { // stop waits for this goroutine
		defer ended()
		defer close(t.done)
		t.err = run(ctx)
	}()
	return t
}

// stop cancels the task, waits for it, and returns its error. It may be called more than once.
func (t *task) stop() error {
	if t == nil {
		return nil
	}
	t.stopBy(nil)
	return t.err
}

// stopBy cancels the task, and reports whether the task has returned before the deadline.
func (t *task) stopBy(deadline <-chan time.Time) bool {
	if t == nil {
		return true
	}
	t.cancel()
	select {
	case <-t.done:
		return true
	case <-deadline:
		return false
	}
}

// background runs jobs that cannot fail, and that may return early. Only the returned function cancels them. It waits
// for them.
func background(ctx context.Context, jobs ...func(context.Context)) (stop func()) {
	ctx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	var running sync.WaitGroup
	for _, job := range jobs {
		running.Go(func() { job(ctx) })
	}
	return func() {
		cancel()
		running.Wait()
	}
}
