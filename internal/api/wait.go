package api

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"net/http"
	"slices"
	"time"

	"github.com/causeway-mirror/causeway/internal/backoff"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
)

const (
	// defaultWaitTimeout is the default timeout of /api/v1/wait.
	defaultWaitTimeout = 30 * time.Second
	// minRecheck and maxRecheck set the backoff between catch-up checks, each of which sends requests to the source. A
	// check is repeated if the mirror has no lag but has another problem, such as a halted partition.
	minRecheck = 50 * time.Millisecond
	maxRecheck = 2 * time.Second
	// startGrace limits how long a successful wait is delayed while the route is still starting.
	startGrace = 2 * time.Second
)

func (s *Server) wait(w http.ResponseWriter, r *http.Request) {
	q := r.URL.Query()
	topic := q.Get("topic")
	limit, err := parseNumber(q, "lag", 0)
	timeout, err2 := s.parseWait(q, "timeout", defaultWaitTimeout)
	if err = errors.Join(rejectRepeated(q), err, err2); err != nil {
		writeError(w, http.StatusUnprocessableEntity, "invalid", err.Error())
		return
	}
	s.extendDeadline(w, timeout)
	ctx, cancel := context.WithTimeout(r.Context(), timeout)
	defer cancel()
	if err = s.discover(r.Context(), topic, timeout); err != nil {
		writeError(w, http.StatusServiceUnavailable, "unavailable", whyNotCaughtUp(s.deps.Mirror.Status(), "", err.Error()))
		return
	}
	if topic != "" && s.partitionsOrNotFound(w, topic) == nil {
		return
	}
	lag, ok, err := s.awaitCaughtUp(ctx, topic, limit)
	current := s.deps.Mirror.Status()
	// A small topic is copied before the first inventory is complete. A script that runs `status` next would fail.
	for end := time.Now().Add(startGrace); ok && current.Route.State == status.StateStarting && time.Now().Before(end) && backoff.Sleep(ctx, minRecheck); {
		current = s.deps.Mirror.Status()
	}
	switch {
	case ok && current.Route.Failover == "": // the route has ended, whatever it has left behind
		respond(w, http.StatusOK, WaitResponse{
			Topic:      topic,
			LagRecords: -1,
			Message:    "nothing to wait for: " + current.Route.Summary,
		})
	case ok:
		respond(w, http.StatusOK, WaitResponse{
			Topic:      topic,
			LagRecords: lag,
			Warnings:   current.Route.Problems(),
			Partial:    current.Route.Partial,
		})
	case err != nil && ctx.Err() == nil:
		writeError(w, http.StatusServiceUnavailable, "unavailable", whyNotCaughtUp(current, topic, err.Error()))
	default:
		finding := ""
		if lag > limit {
			finding = fmt.Sprintf("still %d records behind", lag) + heldBack(current.Of(topic))
		} else if lag < 0 && err != nil {
			finding = err.Error()
		}
		respond(w, http.StatusRequestTimeout, WaitResponse{
			Code:       "timeout",
			Message:    whyNotCaughtUp(current, topic, finding),
			Topic:      topic,
			LagRecords: lag,
		})
	}
}

// discover makes the leader look for new topics if a wait names a topic that the route does not have. A client that waits
// for all routes skips a route that responds with 404, so that status must not mean "not discovered yet".
func (s *Server) discover(ctx context.Context, topic string, timeout time.Duration) error {
	current := s.deps.Mirror.Status()
	if topic == "" || len(current.Of(topic)) > 0 || current.Route.Partial || current.Route.Promoted {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, max(timeout, lookupTimeout))
	defer cancel()
	if _, _, err := s.deps.Mirror.WaitCaughtUp(ctx, topic, math.MaxInt64); !errors.Is(err, route.ErrNotFound) {
		return err
	}
	return nil
}

// awaitCaughtUp waits until the mirror has reached the source's log end offsets, its status has no obstacle, and the target
// is confirmed to have the records. It returns the latest lag that was measured, or -1.
//
// Offsets alone do not prove that the target has the data. For example, after the source log is truncated, a partition
// halts with a checkpoint past the log end offset. That partition shows no lag.
func (s *Server) awaitCaughtUp(ctx context.Context, topic string, limit int64) (lag int64, ok bool, err error) {
	lag = -1
	for pause := minRecheck; ; pause = min(2*pause, maxRecheck) {
		remaining, reached, err := s.deps.Mirror.WaitCaughtUp(ctx, topic, limit)
		if err == nil || remaining > 0 {
			lag = remaining
		}
		if !reached {
			return lag, false, err
		}
		if _, blocked := s.deps.Mirror.Status().Obstacle(topic); !blocked {
			err = s.deps.Mirror.ConfirmTarget(ctx, topic)
			return lag, err == nil, err
		}
		if !backoff.Sleep(ctx, pause) {
			return lag, false, nil
		}
	}
}

// whyNotCaughtUp adds the cause that the status shows to the finding of a wait, which may be empty.
func whyNotCaughtUp(s *status.Status, topic, finding string) string {
	var cause string
	if obstacle, blocked := s.Obstacle(topic); blocked {
		cause = obstacle.String()
		headline := slices.IndexFunc(s.Route.Conditions, func(c status.Condition) bool { return c.Severity != status.Info })
		if typo, found := status.Find(s.Route.Conditions, status.TopicPatternSuspicious); found && obstacle.Code == status.NothingMirrored {
			cause += ": " + typo.Message
		} else if topic == "" && headline >= 0 && s.Route.Conditions[headline].Code != obstacle.Code {
			cause = s.Route.Summary + "; " + cause // the headline of `causeway status`
		}
	}
	for i, parts := 0, s.Of(topic); cause == "" && i < len(parts); i++ {
		if p := &parts[i]; p.LagRecords != 0 && p.Reason != "" { // for example, a pause or a rate limit
			cause = fmt.Sprintf("%s is %s: %s", p.Source(), p.State, p.Reason)
		}
	}
	if cause == "" || finding == "" {
		return cmp.Or(cause, finding, "the checks did not finish in time")
	}
	return finding + "; " + cause
}

// heldBack returns message text about the records that cannot be mirrored yet because of open transactions on the
// source. It returns "" if there are no such records.
func heldBack(parts []status.Partition) string {
	var total int64
	var largest *status.Partition
	for i := range parts {
		p := &parts[i]
		total += p.HeldBackRecords
		if largest == nil || p.HeldBackRecords > largest.HeldBackRecords {
			largest = p
		}
	}
	if total == 0 {
		return ""
	}
	return fmt.Sprintf("; %d records are held back by open transactions on the source (%d in %s, from offset %d)",
		total, largest.HeldBackRecords, largest.Source(), largest.SourceLastStable)
}
