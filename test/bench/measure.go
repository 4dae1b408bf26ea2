package main

import (
	"context"
	"errors"
	"fmt"
	"math"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/causeway-mirror/causeway/test/kafkatest"
)

const (
	// measureFrom is the fraction of records copied before measurement starts, to exclude the mirror's startup.
	measureFrom = 0.1
	pollEvery   = 20 * time.Millisecond
)

// result holds the measurements of one mirror copying the topic once. Missing values are NaN.
type result struct {
	rate     float64 // records per second
	perCPU   float64 // records per CPU second of the mirror's process
	resident float64 // resident memory at the end, in MB
	peak     float64 // peak resident memory, in MB
	note     string  // description of a problem, if any
}

func failed(err error) result {
	first, _, _ := strings.Cut(strings.TrimSpace(err.Error()), "\n")
	if !errors.Is(err, errMissing) {
		first = "failed: " + first
	}
	return result{rate: math.NaN(), perCPU: math.NaN(), resident: math.NaN(), peak: math.NaN(), note: first}
}

// sample is the mirror's progress and resource use at one instant.
type sample struct {
	at      time.Time
	records int64 // number of records on the target
	usage
}

// between computes the result for the period from sample a to sample b.
func between(a, b sample) result {
	seconds, cpu, records := b.at.Sub(a.at).Seconds(), b.cpu-a.cpu, float64(b.records-a.records)
	r := result{rate: records / seconds, perCPU: records / cpu, resident: b.resident, peak: b.peak}
	if records <= 0 {
		r.rate, r.perCPU, r.note = math.NaN(), math.NaN(), "finished too quickly to be measured"
	} else if cpu <= 0 {
		r.perCPU, r.note = math.NaN(), "used less CPU time than can be measured"
	}
	return r
}

// watch measures a running mirror until the target topic has the expected number of records. If the time limit expires
// first, the result covers the records copied so far.
func watch(ctx context.Context, adm *kadm.Client, topic string, mirror *kafkatest.Program, job runLimits) result {
	deadline := time.Now().Add(job.limit)
	tick := time.NewTicker(pollEvery)
	defer tick.Stop()
	var first sample
	for {
		now, err := takeSample(ctx, adm, topic, mirror)
		if err != nil {
			return failed(err)
		}
		if first.at.IsZero() && float64(now.records) >= measureFrom*float64(job.records) {
			first = now
		}
		switch {
		case now.records >= job.records:
			return between(first, now)
		case now.at.Before(deadline):
		case first.at.IsZero():
			return failed(fmt.Errorf("%d of %d records after %v", now.records, job.records, job.limit))
		default:
			r := between(first, now)
			r.note = fmt.Sprintf("stopped after %v at %.0f %%", job.limit, 100*float64(now.records)/float64(job.records))
			return r
		}
		select {
		case <-ctx.Done():
			return failed(ctx.Err())
		case <-tick.C:
		}
	}
}

// runLimits defines when a measurement ends.
type runLimits struct {
	records int64
	limit   time.Duration
}

// takeSample reads the target's log end offsets and the resource use of the process. Offset requests occasionally fail
// and succeed on the next attempt.
func takeSample(ctx context.Context, adm *kadm.Client, topic string, mirror *kafkatest.Program) (sample, error) {
	if !mirror.Running() {
		return sample{}, errors.New("the process exited unexpectedly: " + lastLine(mirror.Log()))
	}
	ends, err := adm.ListEndOffsets(ctx, topic)
	if err != nil {
		return sample{}, fmt.Errorf("list end offsets of %s: %w", topic, err)
	}
	s := sample{at: time.Now()}
	ends.Each(func(end kadm.ListedOffset) {
		if end.Err == nil {
			s.records += end.Offset
		}
	})
	s.usage, err = usageOf(mirror.Pid())
	return s, err
}

func lastLine(text string) string {
	text = strings.TrimSpace(text)
	return text[strings.LastIndexByte(text, '\n')+1:]
}
