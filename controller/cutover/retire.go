package cutover

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/causeway-mirror/causeway/controller/cutover/check"
	"github.com/causeway-mirror/causeway/controller/finding"
	"github.com/causeway-mirror/causeway/controller/gaps"
	"github.com/causeway-mirror/causeway/controller/topicstate"
	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/kafka/errclass"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/offsets"
)

// retire declares the move of promoted topics final, and gives up the source. It moves no topic, and it does not need the
// source. Only a failback or an undo ends a retirement.
func (s *steps) retire() *procedure {
	return &procedure{
		Steps: []step{
			// Accepts the gaps, stores the retirement, and then stops the reverse direction. If the leader dies, the next
			// leader repeats all three, and keeps the time of a stored retirement.
			{
				Name:        "retire",
				Description: "Stop watching the topics on {source}, and stop mirroring them to it",
				Commits:     true,
				Do:          s.retirer.retireTopics,
				Preview:     s.retirer.previewRetire,
			},
		},
		Select: selector{
			Promoted: chooseForRetire, SkipsDiscovery: true, BeforeFailback: true, NotInPromotion: true,
		},
		Observe:       s.reader.observePromoted,
		KeepsForecast: true,
		Texts:         []status.Procedure{status.InRetire},
		Next:          (*advice).afterRetire,
	}
}

// retirer has the step "retire".
type retirer struct {
	readTimeout time.Duration
	route       route.Route
	events      *events.Log
	topology    Topology
	records     *topicstate.Store
	gaps        *gaps.Table
	finder      *gaps.Finder
	pair        *directionPair
	tools       rebuildTools
}

// previewRetire lists what the source has or may have, and sets the report.
func (r *retirer) previewRetire(ctx context.Context, try *attempt) error {
	measured, err := r.finder.Measure(ctx, try.observed, gaps.ForGrowth)
	if err != nil {
		return err
	}
	both := r.pair.directions()
	known := map[string][]offsets.Gap{}
	for name, topic := range try.topics() {
		known[name] = both.gapsOf(name, topic.Target)
		if both.opposite != nil && both.opposite.plans.Busy(topic.Target) {
			try.found.AddTopic(finding.Of(status.CutoverInProgress), name, "")
		}
	}
	try.data.setPartitions(measured.Promoted, measured.WithGaps(known))
	try.add(check.GapsLeftBehind(measured.WithGaps(known)))
	try.add(check.UnknownTails(measured.Promoted, false))
	try.note(r.remainingReaders(ctx, try))

	try.data.WholeRoute = both.retiresLast(try.Plan.Active)

	mirroredBack := len(measured.Promoted) < len(try.Names())
	if mirroredBack { // an operator who has lost the target may mean to give up that cluster
		try.add(check.Target(try.observed))
	}
	if mirroredBack && both.opposite == nil {
		return r.checkWithoutOpposite(try, both.oppositeExists)
	}
	return nil
}

// remainingReaders lists the groups that still read the topics on the source. They get no error when the records stop
// arriving. A group without members counts if only the source has it and the topic is mirrored back, because it may be a
// periodic job.
func (r *retirer) remainingReaders(ctx context.Context, try *attempt) (found finding.Set) {
	if err := try.observed.Source.Err; errclass.Rejected(err) {
		return unknownGroups(finding.Of(status.GroupKeepsRunning), err)
	} else if err != nil {
		return nil
	}
	source, target := r.tools.rebuildClusters(false)
	members, membersErr := source.readers(ctx, try.Names())
	found = check.Readers(status.GroupKeepsRunning, try.Names(), members)

	mirroredBack := slices.DeleteFunc(try.Names(), func(name string) bool {
		record := try.observed.Promotions.Promoted[name]
		return record == nil || !record.FailedBack()
	})
	onlyOnSource, offsetsErr := source.groupsAbsentFrom(ctx, target, mirroredBack)
	reason := finding.Of(status.GroupKeepsRunning)
	for _, name := range mirroredBack {
		for _, group := range onlyOnSource[name] {
			if len(members[group]) == 0 {
				found.AddGroup(reason, group, "committed offsets, but no member now")
			}
		}
	}
	return append(found, unknownGroups(reason, cmp.Or(membersErr, offsetsErr))...)
}

// checkWithoutOpposite decides whether topics that were failed back may be retired without the opposite direction. Only
// that direction knows whether they have moved again, so the client must retry while it may just be electing a leader.
func (r *retirer) checkWithoutOpposite(try *attempt, exists bool) error {
	mayRespond := try.observed.SourceResponds() && (exists || r.topology.Reverse().Unread)
	if mayRespond && !try.accepts(status.ActiveClusterUnknown) {
		return fmt.Errorf("%w: this process does not lead the direction from %s to %s; "+
			"if this lasts and the clients use %[2]s, add `--accept %[4]s`",
			offsets.ErrUnavailable, r.route.Target, r.route.Source, status.ActiveClusterUnknown.Risk())
	}
	try.found.Add(finding.Of(status.ActiveClusterUnknown), "")
	return nil
}

// retireTopics accepts the gaps that the dry run has reported, and ends the watch and the mirroring of the topics.
func (r *retirer) retireTopics(ctx context.Context, try *attempt) error {
	both := r.pair.directions()
	retired := map[string]*topicstate.Promotion{}
	tails := map[string][]offsets.Gap{}
	var mirroredBack []string
	for _, name := range try.Names() {
		if both.own.Promoted[name] == nil {
			return finding.Refusal(try.data.Route, status.NotPromoted, name)
		}
		record := both.own.Promoted[name].Clone()
		record.RetiredAt = cmp.Or(record.RetiredAt, time.Now().UTC())
		retired[name] = record
		if record.FailedBack() {
			mirroredBack = append(mirroredBack, record.Target)
		} else {
			tails[name] = record.AbandonedTails()
		}
	}
	next, err := both.after(topicstate.Retire, try.topics())
	if err != nil {
		return err
	}

	if err = r.gaps.Add(ctx, tails); err != nil {
		return err
	}
	if err = r.gaps.Accept(ctx, try.Names(), func(*offsets.Gap) bool { return true }); err != nil {
		return err
	}
	if err = r.records.Put(ctx, topicstate.Change{Transitions: next, Promoted: retired}); err != nil {
		return err
	}
	r.stopStandby(ctx, try, mirroredBack)

	for i, name := range try.Names() {
		emitForTopic(r.events, i, events.Event{
			Type:     events.TopicRetired,
			Severity: events.Info,
			Topic:    name,
			Message: fmt.Sprintf("the move of topic %s to %s is final; the topic is no longer checked on %s",
				name, try.data.Target, try.data.Source),
		})
	}
	return nil
}

// stopStandby ends the mirroring of retired target topics. It ignores errors, because the state of the opposite direction
// is on the cluster that is given up. If that cluster returns, the workers refuse the topics, and discovery stops them.
func (r *retirer) stopStandby(ctx context.Context, try *attempt, targets []string) {
	if opposite, _ := r.pair.opposite(); opposite != nil && len(targets) > 0 {
		limited, cancel := context.WithTimeout(ctx, r.readTimeout)
		defer cancel()
		_ = opposite.retire(limited, targets)
	}
	if forward := r.pair.forward(); forward != nil {
		_ = forward.listing().settle(ctx, try.Plan.ID) // the leader repeats it
	}
}
