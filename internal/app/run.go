package app

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/causeway-mirror/causeway/internal/config"
	"github.com/causeway-mirror/causeway/internal/coordination"
	"github.com/causeway-mirror/causeway/internal/program"
)

// stopGrace is how long a route waits for its data path after worker.shutdown_timeout has passed. The process then
// exits, even if the data path has not stopped.
const stopGrace = 5 * time.Second

// Run runs a process with a validated configuration until ctx ends or the process fails. An error wraps
// program.ErrInternal if the cause is not the input of the process.
func Run(ctx context.Context, f *config.File, prog Program) error {
	p := newProcess(f, prog)
	if err := p.open(ctx); err != nil {
		return errors.Join(err, p.abandon())
	}
	return p.run(ctx)
}

// open builds the process. No step waits for Kafka or ZooKeeper, so a process starts during an outage and reports the
// outage in its API. Other processes do not see this one yet.
//
// A federated process does wait for ZooKeeper, but before it calls Run (see package ureplicator).
func (p *Process) open(ctx context.Context) error {
	// 1. The port. The backend publishes its address. The error is returned later, together with those of the routes.
	listenErr := p.listen(ctx)

	// 2. The backend: the state topic, the state directory or ZooKeeper.
	if err := p.openBackend(ctx); err != nil {
		return errors.Join(listenErr, err)
	}

	// 3. The API server of the process. The servers of the routes share its authentication and its limits.
	if err := p.buildServer(); err != nil {
		return errors.Join(listenErr, err)
	}

	// 4. The routes of the configuration file (see buildRoute).
	routesErr := p.supervisor.open(ctx)
	return errors.Join(listenErr, routesErr)
}

// run starts the process, waits for a reason to stop, and stops the process. The end of ctx cancels nothing that start or
// background has started (see task.go). Each of them runs until its own step below stops it.
func (p *Process) run(ctx context.Context) error {
	var output sync.WaitGroup
	defer output.Wait()
	ctx, stop := context.WithCancel(ctx)
	defer stop()

	// Start 1: the API. If it fails, the process stops, because the mirror could no longer be monitored.
	server := start(ctx, p.serve, stop)

	// Start 2: the backend's own work. It fails if the state can no longer be written.
	backend := start(ctx, p.backend.Run, stop)

	// Start 3: the reload on SIGHUP, the check for the readiness probe, and the output of the program.
	stopReloads := background(ctx, p.reloadOnHangup, p.awaitStartup)
	output.Go(func() { p.program.Started(ctx, p) })

	// Start 4: the routes (see Route.run). The supervisor also starts the routes that are added later, and restarts the
	// routes that have failed. It returns if the failure of a route is fatal (see supervisor.isFatalLocked).
	supervision := start(ctx, func(ctx context.Context) error {
		defer background(ctx, p.routes.followers()...)()
		p.supervisor.supervise(ctx)
		return nil
	}, stop)

	<-ctx.Done() // a signal has arrived, or one of the three tasks has returned

	// Stop 1: the workers of all routes drain at the same time. One process leads all routes, so its controllers must
	// keep assigning partitions until its slowest worker has drained.
	_ = supervision.stop() // stopControllers returns the errors of the routes
	p.supervisor.drainWorkers()

	// Stop 2: the controllers resign, and the routes close.
	routesErr := p.supervisor.stopControllers()

	// Stop 3: the process leaves the backend, so that the next leader need not wait for the process to exit.
	stopReloads()
	backendErr := backend.stop()
	closeErr := p.backend.Close()

	// Stop 4: the API is last, so that operators and health checks can watch the partitions drain.
	serverErr := server.stop()
	p.closeConnections()

	err := errors.Join(routesErr, backendErr, closeErr, serverErr)
	if err == nil {
		p.log.Info("stopped")
	}
	return err
}

// run starts the route, waits for a reason to stop, and stops the route. The caller closes it afterwards. While the
// process stops, the function drained returns only after the workers of all routes have drained.
//
// If the cluster that holds the state is replaced, the route stops without an error, because the process and the other
// routes must continue. The next attempt to build the route reports the loss.
func (r *Route) run(ctx context.Context, drained func()) (err error) {
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	defer background(ctx, func(ctx context.Context) {
		select {
		case <-r.backend.Lost:
			stop()
		case <-ctx.Done():
		}
	})()
	defer func() {
		select {
		case <-r.backend.Lost:
			if !errors.Is(err, program.ErrInternal) { // the last checkpoints cannot be stored
				err = nil
			}
		default:
		}
	}()

	// Start 1: the jobs that observe the route, and that store and read its events. They stop last, so that the events
	// of the shutdown are stored too.
	defer background(ctx, r.jobs()...)()

	// Start 2: the route check. It waits for the backend. No role may start with the state of another route.
	if passed, err := r.awaitState(ctx); !passed {
		r.setDraining()
		return err
	}
	close(r.checked)
	check := start(ctx, r.check.Watch, stop)

	// Start 3: the controller takes part in the leader election.
	var election, dataPath, membership *task
	if r.Controller != nil {
		election = start(ctx, r.lead, stop)
	}

	// Start 4: the data path, and then the membership, through which the worker gets its partitions.
	if r.Worker != nil {
		dataPath = start(ctx, r.Worker.Mirror, stop)
		membership = start(ctx, r.Worker.Participate, stop)
	}

	<-ctx.Done() // the route was removed, the process stops, or one of these four tasks has returned
	r.setDraining()
	checkErr := check.stop()

	// Stop 1: the worker.
	workerErr := stopWorker(membership, dataPath, r.initial.Worker.ShutdownTimeout.Duration()+stopGrace)
	drained()

	// Stop 2: the controller resigns only now, so that the API has shown the partitions while they drained.
	electionErr := election.stop()
	if errors.Is(workerErr, coordination.ErrRefused) {
		electionErr = nil // the backend has refused the controller for the same reason
	}
	return errors.Join(checkErr, workerErr, electionErr)
}

// awaitState waits for the route check, and opens the spill directory. It reports whether the route may start. The state
// is usually on the target, so the worker spills during the wait.
func (r *Route) awaitState(ctx context.Context) (passed bool, err error) {
	if r.Worker == nil {
		err = r.verify(ctx)
		return err == nil && ctx.Err() == nil, err
	}

	stopSpilling := background(ctx, r.Worker.SpillWithoutState)
	err = r.verify(ctx)
	stopSpilling()
	if err != nil || ctx.Err() != nil {
		return false, errors.Join(err, r.Worker.CloseSpill())
	}
	err = r.Worker.OpenSpill() // an unusable directory fails only this route, but an error of Mirror ends the process
	return err == nil, err
}

// stopWorker stops a worker in two steps, with one time limit for both. After the limit, it leaves the tasks running,
// and returns an error that ends the process.
func stopWorker(membership, dataPath *task, limit time.Duration) error {
	deadline := time.After(limit)

	// The worker leaves first, while the data path and the store can still drain and commit its partitions.
	if !membership.stopBy(deadline) {
		return fmt.Errorf("%w: the worker did not release its partitions within %s", program.ErrInternal, limit)
	}

	// The data path stops the remaining partitions, and commits their last checkpoints.
	if !dataPath.stopBy(deadline) {
		return errors.Join(membership.stop(), fmt.Errorf("%w: mirror did not stop within %s", program.ErrInternal, limit))
	}
	return errors.Join(membership.stop(), dataPath.stop()) // both have stopped, so this only collects their errors
}

// close releases what buildRoute has opened, in the opposite order. It also accepts a route that is only partly built.
func (r *Route) close() error {
	r.events.Close() // ends the API requests that wait for an event
	if r.Worker != nil {
		r.Worker.Close()
	}
	r.source.Close()
	r.target.Close()
	if r.backend == nil {
		return nil
	}
	return r.backend.Close()
}
