package main

import (
	"context"
	"errors"
	"fmt"
	"math"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/causeway-mirror/causeway/test/kit/kafkad"
)

const (
	// measureFrom is the fraction of records copied before measurement starts, to exclude the mirror's startup.
	measureFrom = 0.1
	// The target's log end offsets are polled rarely while the end of the run is far away, because the polling counts
	// towards the CPU time of the target broker and would penalize the slower mirror.
	minPollInterval = 10 * time.Millisecond
	maxPollInterval = 500 * time.Millisecond
)

// result holds the measurements of one mirror copying the topic once. Missing values are NaN.
type result struct {
	rate     float64 // records per second
	perCPU   float64 // records per CPU second of the mirror's process
	resident float64 // resident memory at the end, in MB
	peak     float64 // peak resident memory, in MB
	// sourceCost and targetCost are the CPU seconds that each cluster's brokers used per million records.
	sourceCost, targetCost float64
	note                   string // description of a problem, if any
}

func failed(err error) result {
	first, _, _ := strings.Cut(strings.TrimSpace(err.Error()), "\n")
	if !errors.Is(err, errMissing) {
		first = "failed: " + first
	}
	nan := math.NaN()
	return result{rate: nan, perCPU: nan, resident: nan, peak: nan, sourceCost: nan, targetCost: nan, note: first}
}

// sample is the mirror's progress and resource use at one instant.
type sample struct {
	at      time.Time
	records int64 // number of records on the target
	usage
	sourceCPU, targetCPU float64 // CPU seconds of each cluster's brokers
}

// processes are the processes whose resource use a run measures.
type processes struct {
	mirror         *kafkad.Process // nil in a baseline without a mirror
	source, target *kafkaCluster
}

// sample returns the current time and the resource use of the processes.
func (p processes) sample() (sample, error) {
	s := sample{at: time.Now(), sourceCPU: p.source.cpuSeconds(), targetCPU: p.target.cpuSeconds()}
	if p.mirror == nil {
		s.usage = usage{cpu: math.NaN(), resident: math.NaN(), peak: math.NaN()}
		return s, nil
	}
	var err error
	s.usage, err = usageOf(p.mirror.Pid())
	return s, err
}

// cpuSeconds returns the CPU time that all brokers have used, or NaN if the brokers belong to another process.
func (s *kafkaCluster) cpuSeconds() float64 {
	if s.shared {
		return math.NaN()
	}
	var sum float64
	for _, b := range s.Brokers() {
		u, err := usageOf(b.Pid())
		if err != nil {
			return math.NaN()
		}
		sum += u.cpu
	}
	return sum
}

// between computes the result for the period from sample a to sample b.
func between(a, b sample) result {
	seconds := b.at.Sub(a.at).Seconds()
	cpu := b.cpu - a.cpu
	records := float64(b.records - a.records)
	r := result{rate: records / seconds, perCPU: records / cpu, resident: b.resident, peak: b.peak}
	r.sourceCost, r.targetCost = 1e6*(b.sourceCPU-a.sourceCPU)/records, 1e6*(b.targetCPU-a.targetCPU)/records
	if records <= 0 {
		r.rate = math.NaN()
		r.perCPU = math.NaN()
		r.note = "finished too quickly to be measured"
	} else if cpu <= 0 {
		r.perCPU, r.note = math.NaN(), "used less CPU time than can be measured"
	}
	return r
}

// watch measures a running mirror until the target topic has the expected number of records. If the time limit expires
// first, the result covers the records copied so far.
func watch(ctx context.Context, p processes, topic string, job runLimits) result {
	deadline := time.Now().Add(job.limit)
	first := job.from
	for {
		now, err := takeSample(ctx, p, topic)
		if err != nil {
			return failed(err)
		}
		if job.offsets > 0 {
			now.records = now.records * job.records / job.offsets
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
		if err := pause(ctx, pollInterval(first, now, job.records)); err != nil {
			return failed(err)
		}
	}
}

// pollInterval returns a quarter of the estimated remaining time of a run, within the limits of the poll interval.
func pollInterval(first, now sample, records int64) time.Duration {
	if first.at.IsZero() || now.records <= first.records {
		return minPollInterval
	}
	remaining := float64(now.at.Sub(first.at)) * float64(records-now.records) / float64(now.records-first.records)
	return min(max(time.Duration(remaining/4), minPollInterval), maxPollInterval)
}

// runLimits defines when a measurement ends.
type runLimits struct {
	records int64
	offsets int64 // if set, the number of target offsets that the records and the markers between them take
	limit   time.Duration
	from    sample // if set, the start of the measurement; otherwise it starts at measureFrom
}

// takeSample reads the target's log end offsets and the resource use of the process. Offset requests occasionally fail
// and succeed on the next attempt.
func takeSample(ctx context.Context, p processes, topic string) (sample, error) {
	if !p.mirror.Running() {
		return sample{}, errors.New("the process exited unexpectedly: " + lastLine(p.mirror.Log()))
	}
	records, err := p.target.sumOfEnds(ctx, topic)
	if err != nil {
		return sample{}, err
	}
	s, err := p.sample()
	s.records = records
	return s, err
}

// sumOfEnds returns the sum of the log end offsets of a topic.
func (s *kafkaCluster) sumOfEnds(ctx context.Context, topic string) (sum int64, err error) {
	ends, err := s.adm.ListEndOffsets(ctx, topic)
	if err != nil {
		return 0, fmt.Errorf("list end offsets of %s: %w", topic, err)
	}
	ends.Each(func(end kadm.ListedOffset) {
		if end.Err == nil {
			sum += end.Offset
		}
	})
	return sum, nil
}

func lastLine(text string) string {
	text = strings.TrimSpace(text)
	return text[strings.LastIndexByte(text, '\n')+1:]
}
