package cli

import (
	"context"
	"fmt"
	"math"
	"time"

	"github.com/causeway-mirror/causeway/internal/api"
	"github.com/causeway-mirror/causeway/internal/backoff"
	"github.com/causeway-mirror/causeway/internal/human"
)

// Intervals of the progress line. On a terminal the line is redrawn in place. Elsewhere each update adds a line to a
// log, so updates are less frequent.
const (
	progressTerminal = 500 * time.Millisecond
	progressPlain    = 5 * time.Second
)

// progress formats snapshots of the route as a one-line summary.
type progress struct {
	lastLag int64
	lastAt  time.Time
	// catchUpRate is the smoothed rate at which the lag shrinks, in records per second.
	catchUpRate float64
}

// line describes a snapshot taken at now.
func (p *progress) line(s api.Snapshot, now time.Time) string {
	var (
		lag             int64
		records, bytes  float64
		halted, unknown int
		n               = len(s.Partitions)
	)
	for i := range s.Partitions {
		part := &s.Partitions[i]
		lag += max(part.LagRecords, 0)
		if part.LagRecords < 0 {
			unknown++
		}
		records += part.RecordsPerSecond
		bytes += part.BytesPerSecond
		if part.State == api.StateHalted {
			halted++
		}
	}
	p.observe(lag, now)
	lagLabel := human.Count(lag)
	if unknown == n && (n > 0 || s.State != api.StateMirroring) {
		lagLabel = "unknown"
	}
	text := fmt.Sprintf("%s  %s  lag %s  %s records/s  %s", s.State, human.Plural(n, "partition"), lagLabel, compactNumber(records), human.Throughput(bytes))
	switch {
	case s.State != api.StateMirroring || lagLabel == "unknown": // without a current lag, the catch-up time cannot be estimated
	case unknown > 0 && lag == 0:
		text += "  lag unknown for " + human.Plural(unknown, "partition")
	default:
		text += "  " + p.catchUp(n, lag, records)
	}
	if halted > 0 {
		text += fmt.Sprintf("  %d halted", halted)
	}
	if s.Reason != "" {
		text += "  (" + s.Reason + ")"
	}
	return text
}

func (p *progress) observe(lag int64, now time.Time) {
	if elapsed := now.Sub(p.lastAt).Seconds(); !p.lastAt.IsZero() && elapsed > 0 {
		weight := 1 - math.Exp(-elapsed/5) // average over about five seconds
		p.catchUpRate += weight * (float64(p.lastLag-lag)/elapsed - p.catchUpRate)
	}
	p.lastLag, p.lastAt = lag, now
}

// catchUp estimates when the lag reaches zero at the current rate. A lag of at most one second of throughput counts as
// caught up, because those records are in flight.
func (p *progress) catchUp(partitions int, lag int64, perSecond float64) string {
	switch {
	case partitions == 0:
		return "no partitions to mirror in this process"
	case float64(lag) <= perSecond, lag == 0:
		return "caught up"
	case p.catchUpRate < 1:
		return "not catching up"
	default:
		return "caught up in " + seconds(float64(lag)/p.catchUpRate)
	}
}

// showProgress updates the progress line until ctx ends.
func showProgress(ctx context.Context, s *screen, snapshot func() api.Snapshot) {
	every := progressPlain
	if s.terminal {
		every = progressTerminal
	}
	var p progress
	for backoff.Sleep(ctx, every) {
		s.show(p.line(snapshot(), time.Now()))
	}
	s.finish()
}
