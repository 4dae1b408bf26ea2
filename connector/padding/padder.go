package padding

import (
	"context"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
	"golang.org/x/sync/semaphore"

	"github.com/causeway-mirror/causeway/internal/kafka/batch"
	"github.com/causeway-mirror/causeway/internal/kafka/wire"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/offsets"
)

// Config configures a Padder. It has no config keys; tests change it.
type Config struct {
	// Concurrency is how many partitions append fillers at the same time. Each needs about 10 MiB of memory.
	Concurrency int64
	// BatchRecords is the largest number of fillers in a batch. The broker holds a whole batch in memory to validate it.
	BatchRecords int32
	// RoundBatches and RoundBytes limit one round. After a round, its fillers are deleted and the next partition runs.
	RoundBatches, RoundBytes int
	// MaxOffsetAge is how long a known log end offset may be used. A worker that was paused for longer reads the offset
	// again, because another owner may have finished the padding and the broker may have forgotten the producer ID.
	MaxOffsetAge time.Duration
	// SequenceTimeout is how long the broker may reject the sequence number of an unchanged log end offset. After that
	// time, the padding needs a new producer ID.
	SequenceTimeout time.Duration
	// CleanerTimeout is how long one attempt waits for the log cleaner. The first failed attempt is reported.
	CleanerTimeout time.Duration
	// RetryBackoffMax is the longest backoff after an error.
	RetryBackoffMax time.Duration
}

// DefaultConfig returns the defaults.
func DefaultConfig() Config {
	return Config{
		Concurrency:     4,
		BatchRecords:    100_000,
		RoundBatches:    400,
		RoundBytes:      32 << 20,
		MaxOffsetAge:    5 * time.Second,
		SequenceTimeout: time.Minute,
		CleanerTimeout:  2 * time.Minute,
		RetryBackoffMax: 5 * time.Second,
	}
}

// CleanupPolicies temporarily changes the configs of a compacted target topic, so that fillers can be removed.
// *topics.Manager implements it.
type CleanupPolicies interface {
	// AllowDeleteRecords changes the policy without changing which records the topic retains. It returns a
	// *status.HaltError if a retry cannot help.
	AllowDeleteRecords(ctx context.Context, target string) error
	// RestoreCleanupPolicy undoes the change that any worker has made. changed is set if the caller has made one.
	RestoreCleanupPolicy(ctx context.Context, target string, changed bool) error

	CheckCompactionLag(ctx context.Context, target string) error
	LowerCompactionLag(ctx context.Context, target string, age time.Duration) (applies bool, err error)
	RestoreCompactionLag(ctx context.Context, source, target string, changed bool) error
}

// Limiter applies the rate limits of a partition. mirror.RateLimiter implements it.
type Limiter interface {
	Due() bool
	Charge(records, bytes int64)
}

// Deps are the dependencies of a Padder. The caller closes the clients.
type Deps struct {
	Log            hclog.Logger
	Source, Target *wire.Client
	Policies       CleanupPolicies
	// Codecs are the compression codecs that the target accepts. If the list is empty, it accepts all codecs.
	Codecs []batch.Codec
	// Held reports whether a partition must not be written to, because it is paused or the worker is suspended.
	Held func(source route.Partition) bool
	// Limiter returns the rate limits for the batches of a padding that copies records.
	Limiter func(source route.Partition) Limiter
	// Wake is called when a result is ready. It must not block.
	Wake func()
}

// Task is the padding of one partition.
type Task struct {
	offsets.Padding

	Source, Target route.Partition
	TargetID       route.TopicID // the padding ends if the target topic has another ID
	// Cancel, if not empty, is the reason why the fillers are deleted before they have reached the offset To.
	Cancel string
	// Configs are the configs of the target topic, or nil if they cannot be read.
	Configs map[string]string
	NoZstd  bool
	// Removed is closed when the partition leaves this worker.
	Removed <-chan struct{}

	// Only a padding that copies records uses the remaining fields.
	SourceID      route.TopicID
	ReadCommitted bool
	Records       func(*batch.Record) (batch.Verdict, error) // the route's filter and transform, or nil
	Fingerprint   string                                     // identifies Records
	Lane          batch.Producer                             // the producer ID and epoch with which copying continues after the padding
}

// Result is the outcome of a Task.
type Result struct {
	// End is the target offset that follows the deleted fillers. It equals Task.To + Copied if the padding has succeeded.
	End route.Offset
	// Reason states why the padding has not succeeded.
	Reason string
	// Again is set if the padding can continue from End with a new producer ID.
	Again bool
	// CopyTo, if not 0, is the Padding.CopyTo with which the padding continues.
	CopyTo route.Offset
	// Copied is the number of source offsets from Task.To on that the padding has copied or filled. Their records have the
	// same offsets on the target, unless Inexact is set.
	Copied  route.Offset
	Inexact bool
	// LeaderEpoch is the Padding.LeaderEpoch that belongs to CopyTo, or the checkpoint's leader epoch after a copy.
	LeaderEpoch int32
}

// Progress describes a padding that has not ended.
type Progress struct {
	From, Reached, To route.Offset
	// Surveying is set while the holes of the source are estimated, and Cleaning while the padding waits for the log
	// cleaner.
	Surveying, Cleaning bool
	// Postponed is set while the log cleaner is not triggered, because other partitions of the topic are copying old
	// records.
	Postponed bool
	// Remaining is the estimated time until the end, at the mean rate so far. It is negative if the rate is unknown.
	Remaining time.Duration
	// Err is the error that is being retried, or nil. FailingSince is the time of the first of the consecutive errors.
	Err          error
	FailingSince time.Time
}

// Padder pads the target partitions of one route on one worker. It is safe for concurrent use.
type Padder struct {
	cfg     Config
	deps    Deps
	slots   *semaphore.Weighted // first in, first out, so a short padding does not wait for the end of a long one
	running sync.WaitGroup

	recordTimes sync.Map // *recordTimes by target topic

	mu   sync.Mutex
	jobs map[route.Partition]*job // by source partition; guarded by mu
}

// New returns a Padder. It does no I/O.
func New(cfg Config, deps Deps) *Padder {
	return &Padder{cfg: cfg, deps: deps, slots: semaphore.NewWeighted(cfg.Concurrency), jobs: map[route.Partition]*job{}}
}

// Pad returns the result of a task, or false if there is none yet. It does not block. The first call starts the task in
// the background, where it retries errors until ctx ends. A different task for the same partition replaces it.
func (p *Padder) Pad(ctx context.Context, task Task) (Result, bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if j := p.jobs[task.Source]; j != nil {
		if j.Padding == task.Padding && j.Cancel == task.Cancel && j.Removed == task.Removed && j.Fingerprint == task.Fingerprint {
			return j.outcome()
		}
		j.stop()
	}
	ctx, stop := context.WithCancel(ctx)
	j := newJob(p, task, stop)
	p.jobs[task.Source] = j
	p.running.Go(func() { j.run(ctx) })
	p.running.Go(func() {
		select {
		case <-task.Removed:
			stop()
		case <-ctx.Done():
		}
		p.mu.Lock()
		defer p.mu.Unlock()
		if p.jobs[task.Source] == j {
			delete(p.jobs, task.Source)
		}
		if len(p.jobs) == 0 {
			p.recordTimes.Clear()
		}
	})
	return Result{}, false
}

// Stop stops the task of a source partition, if there is one, and discards its result.
func (p *Padder) Stop(source route.Partition) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if j := p.jobs[source]; j != nil {
		j.stop()
		delete(p.jobs, source)
	}
}

// Progress returns the progress of a source partition's task, or false if there is no task.
func (p *Padder) Progress(source route.Partition, now time.Time) (Progress, bool) {
	p.mu.Lock()
	j := p.jobs[source]
	p.mu.Unlock()
	if j == nil {
		return Progress{}, false
	}
	return j.progress(now), true
}

// Wait waits until all tasks have exited. Call it after the context that was passed to Pad has ended.
func (p *Padder) Wait() { p.running.Wait() }
