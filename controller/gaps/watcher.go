package gaps

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"github.com/causeway-mirror/causeway/controller/observe"
	"github.com/causeway-mirror/causeway/controller/topicstate"
	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/offsets"
)

// Selection tells which topics belong to a direction.
type Selection interface {
	// Permit returns an error unless the configuration copies a source topic to a target topic, or would allow that.
	Permit(topic, target string) error
}

// Deps are the dependencies of a Watcher.
type Deps struct {
	Route     route.Route
	Events    *events.Log
	Observer  *observe.Observer
	Finder    *Finder
	Selection Selection
	// TargetName returns the name of a source topic on the target.
	TargetName func(topic string) string
	// EqualKeys returns the compacted partitions whose keys count as equal, by source topic. It does no I/O.
	EqualKeys func() map[string][]int32
	// Busy reports whether a running cutover has work to do for a topic.
	Busy func(topic string) bool
	// HandedOver reports whether the opposite direction has the gaps of a topic. The record may be nil.
	HandedOver func(*topicstate.Promotion) bool
	// NotInOtherRoutes omits the topics that another route has taken over together with their gaps.
	NotInOtherRoutes func(topics []string) []string
	// ListedByRebuild reports whether the latest dry run of a rebuild has listed all offsets of a range.
	ListedByRebuild func(*Gap) bool
}

// Watcher watches the clusters that applications have left, during one term of leadership. Its methods are safe for
// concurrent use, except ReportWrites.
type Watcher struct {
	deps       Deps
	table      *Table
	promotions *topicstate.Store
	// Foreign watches the target of the mirrored topics.
	Foreign *ForeignWatcher

	reported map[string]report                          // by plan and topic
	hanging  atomic.Pointer[map[route.Partition]string] // the hanging transactions at the latest CheckSource
}

// report describes the latest source_written_after_cutover event of a topic.
type report struct {
	at      time.Time
	written int64
}

// NewWatcher returns a Watcher.
func NewWatcher(deps Deps) *Watcher {
	return &Watcher{
		deps:       deps,
		table:      deps.Finder.Table,
		promotions: deps.Finder.Promotions,
		Foreign: &ForeignWatcher{
			deps:       deps,
			progress:   newProgressTable(deps.Finder.Table.store),
			failures:   map[route.Partition]searchFailure{},
			unfinished: map[route.Partition]bool{},
			started:    map[route.Partition]bool{},
		},
		reported: map[string]report{},
	}
}

// CheckSource measures the promoted topics. It skips those that were failed back, because the opposite direction
// writes to them and runs ForeignWatcher.Check.
func (w *Watcher) CheckSource(ctx context.Context) error {
	topics := map[string]observe.Topic{}
	for name, record := range w.promotions.Table().Promoted {
		if record.Recorded && !record.Settled() {
			topics[name] = observe.TopicOf(record)
		}
	}
	if len(topics) == 0 {
		return nil
	}

	observed, err := w.deps.Observer.Logs(ctx, topics, observe.BothClusters)
	if err != nil {
		return err
	}
	measured, err := w.deps.Finder.Measure(ctx, observed, ForGrowth)
	if err != nil {
		return err
	}

	hanging := map[route.Partition]string{}
	for _, p := range measured.Partitions {
		if measured.Hanging(p) {
			hanging[p] = measured.Source.DescribeOpenTransaction(p)
		}
	}
	w.hanging.Store(&hanging)
	return nil
}

// HangingTransactions returns a condition for each promoted partition whose stranded tail is unknown because of a hanging
// transaction. It does no I/O.
func (w *Watcher) HangingTransactions(state *topicstate.Table) (all []status.Condition) {
	hanging := *cmp.Or(w.hanging.Load(), &map[route.Partition]string{})
	for _, p := range slices.SortedFunc(maps.Keys(hanging), route.Partition.Compare) {
		if record := state.Promoted[p.Topic]; record != nil && !record.Settled() {
			message := fmt.Sprintf("partition %s has lost the marker of the transaction %s", p, hanging[p])
			all = append(all, status.OpenTransaction.Of(status.ScopeTopic, p.Topic, message))
		}
	}
	return all
}

// reportInterval is the minimum time between two source_written_after_cutover events of a topic.
const reportInterval = 10 * time.Minute

// ReportWrites emits an event for each promoted topic that has grown on the source since its previous event.
func (w *Watcher) ReportWrites() {
	for name, record := range w.promotions.Table().Promoted {
		if record.Phase == topicstate.Retired { // the dry run of a failback or an undo also measures a retired topic
			continue
		}
		last := w.reported[record.Plan+name]
		written := record.Written()
		if written <= last.written || time.Since(last.at) < reportInterval || !HasStranded(w.table.Known()[name]) {
			continue
		}
		w.reported[record.Plan+name] = report{time.Now(), written}
		w.deps.Events.Emit(events.Event{
			Type:     events.SourceWrittenAfterCutover,
			Severity: events.Error,
			Topic:    name,
			Reason:   "cutover " + record.Plan,
			Message: fmt.Sprintf("promoted topic %s has grown by %d offsets on cluster %s since the cutover; "+
				"these records are not mirrored, so move their producers to %s",
				name, written, w.deps.Route.Source, w.deps.Route.Target),
		})
	}
}

// standbyWritten reports whether a topic has records of producers that have missed a failback or an undo.
func (w *Watcher) standbyWritten(state *topicstate.Table, name string) bool {
	return state.Returned[name] != nil && state.Promoted[name] == nil &&
		hasForeign(w.table.Known()[name], state.Returned[name])
}

// sourceWritten reports whether the source has records from after a promotion that are not accepted. record may be nil.
func sourceWritten(record *topicstate.Promotion, known []offsets.Gap) bool {
	return record != nil && record.Written() > 0 && HasStranded(known)
}

// topicsToUndo returns topicstate.WaveOf for the latest cutover whose source was written. An undo of only the written
// topics would leave the other topics of a drill unmirrored.
func topicsToUndo(promoted map[string]*topicstate.Promotion, known map[string][]offsets.Gap) []string {
	var latest *topicstate.Promotion
	for name, record := range promoted {
		if !sourceWritten(record, known[name]) {
			continue
		}
		if latest == nil || record.At.After(latest.At) {
			latest = record
		}
	}
	return topicstate.WaveOf(latest, promoted)
}

// own returns the gaps for which this direction is responsible. A failback hands those of a topic to the opposite one.
func (w *Watcher) own(state *topicstate.Table) map[string][]offsets.Gap {
	known := maps.Clone(w.table.Known())
	maps.DeleteFunc(known, func(name string, _ []offsets.Gap) bool { return w.deps.HandedOver(state.Promoted[name]) })
	return known
}

// Conditions returns a condition for each topic and code that has a gap which is not accepted. It does no I/O.
func (w *Watcher) Conditions(state *topicstate.Table) (all []status.Condition) {
	known := w.own(state)
	names := w.deps.Route
	toUndo := topicsToUndo(state.Promoted, known)
	for _, name := range slices.Sorted(maps.Keys(known)) {
		first := len(all)
		for _, gap := range known[name] {
			if gap.Accepted.IsZero() && !status.Has(all[first:], CodeOf(&gap)) {
				message := fmt.Sprintf("partition %s-%d (%s)", name, gap.Partition, Describe(&gap, names.Source, names.Target))
				all = append(all, CodeOf(&gap).Of(status.ScopeTopic, name, message).From(gap.At))
			}
		}
		if record := state.Promoted[name]; sourceWritten(record, known[name]) {
			message := fmt.Sprintf("topic %s has %d more offsets", name, record.Written())
			written := status.SourceWrittenAfterCutover.Of(status.ScopeTopic, name, message)
			written.RemedyTopics = toUndo
			all = append(all, written)
		} else if w.standbyWritten(state, name) {
			message := fmt.Sprintf("producers have written to topic %s on the standby %s", w.deps.TargetName(name), names.Target)
			all = append(all, status.SourceWrittenAfterCutover.Of(status.ScopeTopic, name, message))
		}
	}
	return all
}
