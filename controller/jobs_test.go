package controller

import (
	"context"
	"io"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/prometheus/client_golang/prometheus/testutil"
	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/route"
)

// recordingJob counts the calls of its phases.
type recordingJob struct {
	started, stopped *atomic.Int32
	startedAtRun     chan int32
}

func (j recordingJob) Start(ctx context.Context, _ func(error)) func() {
	synctest.Wait() // a job that was run too early runs now
	j.started.Add(1)
	return func() {
		j.startedAtRun <- j.started.Load()
		<-ctx.Done()
		<-time.After(time.Second)
		j.stopped.Add(1)
	}
}

// jobFunc is a Job that calls a function when it is started, and has no other work.
type jobFunc func()

func (f jobFunc) Start(context.Context, func(error)) func() {
	f()
	return func() {}
}

// The API sends requests to the jobs as soon as there is a term. A job that has not started would reject them.
func TestTermIsVisibleOnlyAfterItsJobsHaveStarted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, DefaultConfig())
		var errAtStart error
		r.deps.Jobs.Cutovers = jobFunc(func() { _, errAtStart = r.Term() })

		r.lead(t)
		require.ErrorIs(t, errAtStart, route.ErrNotLeader)
	})
}

func TestJobsRunAfterAllHaveStartedAndAreAwaited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 150*time.Second)
		defer cancel()
		job := recordingJob{&atomic.Int32{}, &atomic.Int32{}, make(chan int32, 2)}
		failing := Periodic{Interval: time.Minute, Do: func(context.Context) error { return io.EOF }}
		jobs := []namedJob{{"first", job}, {"off", nil}, {"failing", failing}, {"last", job}}
		failures := newMetrics(nil, "").jobErrors

		run := startJobs(ctx, jobs, hclog.NewNullLogger(), failures)
		run()
		require.Equal(t, []int32{2, 2}, []int32{<-job.startedAtRun, <-job.startedAtRun})
		require.EqualValues(t, 2, job.stopped.Load())
		require.InDelta(t, 3, testutil.ToFloat64(failures.WithLabelValues("failing")), 0, "an error does not stop a job")
	})
}

func TestOnlyRepeatedSlowRunsDelayAJob(t *testing.T) {
	t.Parallel()
	var pace pacer
	var pauses []float64
	for _, seconds := range []int{0, 20, 0, 20, 30, 0} {
		pauses = append(pauses, pace.pauseAfter(time.Duration(seconds)*time.Second, 10*time.Second).Seconds())
	}
	require.Equal(t, []float64{10, 10, 10, 10, 100, 10}, pauses)
}
