package controller

import (
	"context"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/causeway-mirror/causeway/internal/backoff"
	"github.com/causeway-mirror/causeway/internal/state/backup"
)

// Job is work that only the leader does. Every job has the same life cycle in each term of leadership:
//
//	         Start            run            ctx ends            run returns
//	idle ──────────► started ─────► running ─────────► stopping ────────────► idle
//
// The term first starts all jobs, one after another. It then accepts requests, and runs each job in its own goroutine, so
// a request or a running job can use any job. The term ends when all jobs have returned, so two terms never run the same
// job at the same time.
//
// A job cannot fail the term, and is not restarted. It retries its own errors.
type Job interface {
	// Start prepares the job for the term that ends with ctx. It must not block or do I/O. The returned function does the
	// work. It returns when ctx has ended and its goroutines have exited, or earlier if it has nothing to do. The job may
	// pass the error of a periodic run to failed, which logs and counts it.
	Start(ctx context.Context, failed func(error)) (run func())
}

// FeatureJobs are the jobs that other packages implement. A field is nil if its feature is off.
type FeatureJobs struct {
	Cutovers       Job
	Inventory      Job
	Keys           Job
	LineageRenewal Job
	GroupSync      Job
	ConfigSync     Job
	SchemaSync     Job
}

// namedJob is an entry of the list of jobs.
type namedJob struct {
	name string // appears in the log, and in the label "task" of the error metric
	job  Job    // nil if the job is off
}

// jobs lists all jobs of the leader.
func (t *Term) jobs(cfg *Config, deps *Deps) []namedJob {
	measuresLag := deps.Source != nil && deps.Checkpoints != nil
	backups := backup.NewDirectory(cfg.Backup, t.Backups)

	return []namedJob{
		{"discovery", Loop(t.Discoverer.run)},
		{"membership", Loop(t.Rebalancer.watch)},
		{"repair", Loop(t.repairer.run)},
		{"validation", periodicIf(true, cfg.ValidateInterval, cfg.ValidateInterval, t.Validator.publish)},
		{"lag", periodicIf(measuresLag, 0, cfg.Lag.Interval, t.Lag.Measure)},
		{"workload", periodicIf(deps.Workload != nil, 0, cfg.WeighInterval, t.meter.weigh)},
		{"balance", periodicIf(true, cfg.Rebalance.Period, cfg.Rebalance.Period, t.Rebalancer.balanceLoad)},
		{"backup", periodicIf(cfg.Backup.Dir != "", cfg.Backup.Interval, cfg.Backup.Interval, backups.Write)},
		{"cutovers", deps.Jobs.Cutovers},
		{"inventory", deps.Jobs.Inventory},
		{"keys", deps.Jobs.Keys},
		{"markers", deps.Jobs.LineageRenewal},
		{"groups", deps.Jobs.GroupSync},
		{"sync", deps.Jobs.ConfigSync},
		{"schemas", deps.Jobs.SchemaSync},
	}
}

// startJobs starts the jobs of a term. The returned function runs them, and waits until all of them have returned.
func startJobs(ctx context.Context, jobs []namedJob, log hclog.Logger, failures *prometheus.CounterVec) func() {
	var started []func()
	for _, entry := range jobs {
		if entry.job == nil {
			continue
		}
		failed := func(err error) {
			failures.WithLabelValues(entry.name).Inc()
			log.Warn("periodic job failed; retrying at the next interval", "job", entry.name, "error", err)
		}
		started = append(started, entry.job.Start(ctx, failed))
	}

	return func() {
		var running sync.WaitGroup
		for _, run := range started {
			running.Go(run)
		}
		running.Wait()
	}
}

// Loop is a Job that needs no preparation, and that has its own timing and error reporting.
type Loop func(ctx context.Context)

// Start implements Job.
func (l Loop) Start(ctx context.Context, _ func(error)) func() {
	return func() { l(ctx) }
}

// backoffFactor is the minimum wait between two runs of a job, as a multiple of the duration of a run. It keeps the jobs from
// sending continuous requests to a slow ZooKeeper or Kafka cluster.
const backoffFactor = 5

// pacer calculates the pauses between the runs of a job.
type pacer struct {
	previous time.Duration // the duration of the previous run
}

// pauseAfter returns the pause after a run. The shorter of the last two runs counts. A single slow run has usually waited for the
// replacement of a lost broker, and the job would otherwise rest for minutes after the cluster has recovered.
func (p *pacer) pauseAfter(duration, interval time.Duration) time.Duration {
	usual := min(duration, p.previous)
	p.previous = duration
	return max(interval, backoffFactor*usual)
}

// Periodic is a Job that calls a function at an interval. An error is reported, and does not stop the job.
type Periodic struct {
	First    time.Duration // the delay before the first call
	Interval time.Duration // the minimum pause between two calls
	Do       func(ctx context.Context) error
}

// Start implements Job.
func (p Periodic) Start(ctx context.Context, failed func(error)) func() {
	return func() {
		var pace pacer
		for delay := p.First; backoff.Sleep(ctx, delay); {
			start := time.Now()
			if err := p.Do(ctx); err != nil && ctx.Err() == nil {
				failed(err)
			}
			delay = pace.pauseAfter(time.Since(start), p.Interval)
		}
	}
}

// periodicIf returns a Periodic, or nil if the job is not needed or its interval is 0.
func periodicIf(needed bool, first, interval time.Duration, do func(context.Context) error) Job {
	if !needed || interval <= 0 {
		return nil
	}
	return Periodic{First: first, Interval: interval, Do: do}
}
