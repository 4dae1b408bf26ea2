package process

import (
	"context"
	"errors"
	"slices"
	"sync"
)

// scope holds the background jobs and the resources of a process or of a route.
type scope struct {
	jobs    []func(context.Context)
	closers []func() error
}

// Go adds a background job. Run starts it, and cancels its context after the components have stopped.
func (s *scope) Go(job func(context.Context)) { s.jobs = append(s.jobs, job) }

// OnClose adds a function that Close calls. Close calls these functions in reverse order of addition.
func (s *scope) OnClose(release func() error) { s.closers = append(s.closers, release) }

func (s *scope) runWithJobs(ctx context.Context, run func(context.Context) error) error {
	var jobs sync.WaitGroup
	defer jobs.Wait()
	background, stop := context.WithCancel(context.WithoutCancel(ctx))
	defer stop()
	for _, job := range s.jobs {
		jobs.Go(func() { job(background) })
	}
	return run(ctx)
}

func (s *scope) release() error {
	errs := make([]error, 0, len(s.closers))
	for _, release := range slices.Backward(s.closers) {
		errs = append(errs, release())
	}
	s.closers = nil
	return errors.Join(errs...)
}
