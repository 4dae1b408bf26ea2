package controller

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/causeway-mirror/causeway/controller"
	"github.com/causeway-mirror/causeway/internal/api"
	"github.com/causeway-mirror/causeway/internal/control"
	"github.com/causeway-mirror/causeway/internal/route"
)

// leadership shows the controller to the API.
type leadership struct {
	controller *controller.Controller
	workers    *workerPool
	office     *postOffice
	compares   bool
	interval   time.Duration // between two measurements of lag
}

// Fleet implements api.Leadership.
func (l *leadership) Fleet() (api.Fleet, bool) {
	t, err := l.controller.Term()
	if err != nil {
		return nil, false
	}
	return &fleet{Term: t, workers: l.workers, office: l.office, compares: l.compares, interval: l.interval}, true
}

// Leader implements api.Leadership.
func (l *leadership) Leader(ctx context.Context) (id, address string) {
	leader, err := l.controller.Leader(ctx)
	if err != nil {
		return "", ""
	}
	return leader.ID, leader.Address
}

// fleet is a term of leadership as the API sees it. What the two have in common is the term's own.
type fleet struct {
	*controller.Term

	workers  *workerPool
	office   *postOffice
	compares bool
	interval time.Duration
}

// Topic implements api.Fleet.
func (f *fleet) Topic(name string) (api.FleetTopic, bool) {
	topic, view, err := f.Term.Topic(name)
	return api.FleetTopic{Partitions: topic.Partitions, Ideal: topic.Assigned, External: view}, err == nil
}

// AddFromSource implements api.Fleet.
func (f *fleet) AddFromSource(ctx context.Context, topic string) (int32, error) {
	if !f.compares {
		return 0, control.ErrNoSource
	}
	n, err := f.Term.AddFromSource(ctx, topic)
	return n, err
}

// RetryDeadLetters implements api.Operator.
func (f *fleet) RetryDeadLetters(ctx context.Context, topic string) (api.DeadLetters, error) {
	if _, _, err := f.Term.Topic(topic); err != nil {
		return api.DeadLetters{}, err
	}
	return f.office.putBack(ctx, topic)
}

// DeadLetters implements api.Operator.
func (f *fleet) DeadLetters(ctx context.Context, topic string) ([]api.DeadLetter, error) {
	if _, _, err := f.Term.Topic(topic); err != nil {
		return nil, err
	}
	return f.office.list(ctx, topic)
}

// PausePartition implements api.Operator.
func (f *fleet) PausePartition(ctx context.Context, p route.Partition, on bool) error {
	if err := f.TakeOff(ctx, p, on); !errors.Is(err, control.ErrAlready) { // else what is asked for holds
		return err
	}
	return nil
}

// Rebalance implements api.Fleet.
func (f *fleet) Rebalance(ctx context.Context) error {
	_, err := f.Term.Rebalance(ctx)
	return err
}

// Backup implements api.Fleet.
func (f *fleet) Backup() ([]byte, error) { return json.Marshal(f.Save()) }

// Restore implements api.Fleet.
func (f *fleet) Restore(ctx context.Context, backup []byte) error {
	var saved controller.Saved
	if err := json.Unmarshal(backup, &saved); err != nil {
		return fmt.Errorf("%w: it is no backup: %w", control.ErrInvalid, err)
	}
	return f.Term.Restore(ctx, saved)
}

// Workers implements api.Fleet.
func (f *fleet) Workers() []api.FleetWorker {
	loads := f.Loads()
	out := make([]api.FleetWorker, 0, len(loads))
	for _, l := range loads {
		w := api.FleetWorker{
			ID: l.Worker.ID, Live: l.Worker.Live, Draining: l.Worker.Draining, Standby: l.Standby, Partitions: l.Partitions,
			Rates: map[route.Partition]api.FleetRate{},
		}
		if w.Live {
			w.Silent = f.workers.last.Load().silentFor(w.ID)
		}
		for _, p := range l.Partitions {
			if rate, ok := f.Rate(p); ok && w.Silent == 0 { // what it was is not what it is
				w.Rates[p] = api.FleetRate{Bytes: rate.Bytes, Messages: rate.Messages}
			}
		}
		out = append(out, w)
	}
	return out
}

// Validation implements api.Fleet.
func (f *fleet) Validation() api.FleetValidation {
	v := f.Validate()
	return api.FleetValidation{
		Topics: v.Topics, ErrorTopics: v.ErrorTopics, Partitions: v.Partitions, Online: v.Online, Offline: v.Offline, Error: v.Error,
		Ideal: v.Ideal, External: v.External,
	}
}

// Compare implements api.Fleet.
func (f *fleet) Compare(ctx context.Context) (api.FleetDiscrepancy, error) {
	if !f.compares {
		return api.FleetDiscrepancy{}, control.ErrNoSource
	}
	d, err := f.Term.Compare(ctx)
	return api.FleetDiscrepancy{Missing: d.Missing, Partitions: d.Partitions, Mismatched: d.Mismatched}, err
}

// Lag implements api.Fleet.
func (f *fleet) Lag(p route.Partition) (api.FleetLag, bool) {
	s, ok := f.Term.Lag(p)
	if !ok {
		return api.FleetLag{}, false
	}
	late, lagging := f.Lagging(p)
	if lagging {
		s = late
	}
	return api.FleetLag{At: s.At, End: s.End, Committed: s.Committed, Records: s.Records, Time: s.Time, Lagging: lagging}, true
}

// lateRuns is how many intervals without a measurement are unhealthy.
const lateRuns = 2

// Healthy implements api.Fleet. Before the first measurement is due nothing is wrong yet.
func (f *fleet) Healthy() bool {
	if f.interval <= 0 {
		return true
	}
	at, _ := f.LagRun()
	if at.IsZero() {
		at = f.Began()
	}
	return time.Since(at) < max(lateRuns*f.interval, askTimeout)
}
