package cutover

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/causeway-mirror/causeway/controller/cutover/check"
	"github.com/causeway-mirror/causeway/controller/finding"
	"github.com/causeway-mirror/causeway/controller/gaps"
	"github.com/causeway-mirror/causeway/controller/observe"
	"github.com/causeway-mirror/causeway/controller/topicstate"
	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/offsets"
)

// retire declares the move of promoted topics final, and gives up the source. It moves no topic, and it does not need the
// source. If the topics are mirrored back, standbyRetirement stops the reverse direction.
func retire() *procedure {
	return &procedure{
		Steps: []step{
			// Accepts the gaps, stores the retirement, and then stops the reverse direction. If the leader dies, the next
			// leader repeats all three, and keeps the time of a stored retirement.
			{
				Name:        "retire",
				Description: "Stop watching the topics on {source}, and stop mirroring them to it",
				Commits:     true,
				Do:          retireTopics,
				Preview:     previewRetire,
			},
		},
		Select: selector{
			Promoted: chooseForRetire, OnTarget: discoveredByReverse, BeforeFailback: true, NotInPromotion: true,
		},
		Observe:       observePromoted,
		KeepsForecast: true,
		Texts:         []status.Procedure{status.InRetire},
		Next:          (*advice).afterRetire,
	}
}

// discoveredByReverse is selector.OnTarget for a retirement. It returns the topics that only the reverse direction has
// mirrored. If that direction cannot be read, they follow from the topics of the target.
func discoveredByReverse(ctx context.Context, env *environment, _ []string) (map[string]observe.Topic, error) {
	topics := map[string]observe.Topic{}
	switch reverse, _ := env.opposite(); {
	case env.Route.Direction == route.Reverse:
	case reverse != nil:
		limited, cancel := context.WithTimeout(ctx, env.cfg.ReadTimeout)
		defer cancel()
		_ = reverse.listTopics(limited) // its cluster may just have been switched off
		both := env.directions()
		for target, topic := range reverse.snapshot().mirrored {
			if both.mirrorsBack(target) && both.own.Promoted[topic.Target] == nil {
				topics[topic.Target] = observe.Topic{Target: target}
			}
		}
	case env.promotions.State().Patterns == topicstate.PatternsOpposite:
		return env.own.unmirrored().candidates(ctx)
	}
	return topics, nil
}

// previewRetire lists what the source has or may have, and sets the report.
func previewRetire(ctx context.Context, env *environment, try *attempt) error {
	measured, err := env.finder.Measure(ctx, try.observed, gaps.ForGrowth)
	if err != nil {
		return err
	}
	both := env.directions()
	known := map[string][]offsets.Gap{}
	for name, topic := range try.topics() {
		known[name] = both.gapsOf(name, topic.Target)
		if both.opposite != nil && both.opposite.plans.Busy(topic.Target) {
			try.found.AddTopic(finding.Refuses.On(status.CutoverInProgress), name, "")
		}
	}
	try.data.setPartitions(measured.Promoted, measured.WithGaps(known))
	try.add(check.Gaps(measured.WithGaps(known), finding.Warns))
	try.add(check.UnknownTails(measured.Promoted, false))

	created, err := discoveredByReverse(ctx, env, nil)
	if err != nil {
		return err
	}
	maps.DeleteFunc(created, func(name string, _ observe.Topic) bool { return try.Plan.Active(name) })
	try.data.WholeRoute = len(created) == 0 && both.retiredWith(try.Plan.Active)
	if try.data.WholeRoute {
		env.own.unmirrored().warnBeforeRetirement(ctx, try)
	}

	mirroredBack := len(measured.Promoted) < len(try.Names())
	if mirroredBack { // an operator who has lost the target may mean to give up that cluster
		try.add(check.Target(try.observed))
	}
	if mirroredBack && both.opposite == nil {
		return checkWithoutOpposite(env, try, both.oppositeExists)
	}
	return nil
}

// checkWithoutOpposite decides whether topics that were failed back may be retired without the opposite direction. Only
// that direction knows whether they have moved again, so the client must retry while it may just be electing a leader.
func checkWithoutOpposite(env *environment, try *attempt, exists bool) error {
	mayRespond := try.observed.Source.Err == nil && (exists || env.Topology.Reverse().Unread)
	if mayRespond && !try.accepts(status.ActiveClusterUnknown) {
		return fmt.Errorf("%w: this process does not lead the direction from %s to %s; "+
			"if this lasts and the clients use %[2]s, add `--accept %[4]s`",
			offsets.ErrUnavailable, env.Route.Target, env.Route.Source, status.ActiveClusterUnknown)
	}
	try.found.Add(finding.Warns.On(status.ActiveClusterUnknown), "")
	return nil
}

// retireTopics accepts the gaps that the dry run has reported, and ends the watch and the mirroring of the topics.
func retireTopics(ctx context.Context, env *environment, try *attempt) error {
	promoted := env.promotions.State().Promoted
	retired := map[string]*topicstate.Promotion{}
	tails := map[string][]offsets.Gap{}
	var mirroredBack []string
	for name, topic := range try.topics() {
		if promoted[name] == nil && !slices.Contains(try.data.Created, name) {
			return finding.Refusal(try.data.Route, status.NotPromoted, name)
		}
		record := cmp.Or(promoted[name], &topicstate.Promotion{
			Target:   topic.Target,
			Kind:     string(Failback),
			Plan:     try.Plan.ID,
			At:       try.Plan.Started,
			Recorded: true,
			Failback: try.Plan.ID,
		}).Clone()
		record.Retired = cmp.Or(record.Retired, time.Now().UTC())
		retired[name] = record
		if record.Failback == "" {
			tails[name] = record.AbandonedTails()
		} else {
			mirroredBack = append(mirroredBack, record.Target)
		}
	}

	if err := stopRediscovered(ctx, env, retired); err != nil {
		return err
	}
	if err := env.gaps.Add(ctx, tails); err != nil {
		return err
	}
	if err := env.gaps.Accept(ctx, try.Names(), func(*offsets.Gap) bool { return true }); err != nil {
		return err
	}
	change := topicstate.Change{Promoted: retired}
	if try.data.WholeRoute {
		change.Patterns = topicstate.PatternsPromoted
	}
	if err := env.promotions.Put(ctx, change); err != nil {
		return err
	}
	if env.Route.Direction == route.Forward {
		ending := standbyRetirement{env}
		if err := ending.begin(ctx, mirroredBack); err != nil {
			return err
		}
	}
	if err := followRemainingTopics(ctx, env); err != nil {
		try.found.Add(finding.Warns.On(status.DiscoveryFailed), err.Error())
	}

	for i, name := range try.Names() {
		emitForTopic(env.Events, i, events.Event{
			Type:     events.TopicRetired,
			Severity: events.Info,
			Topic:    name,
			Message: fmt.Sprintf("the move of topic %s to %s is final; the topic is no longer checked on %s",
				name, try.data.Target, try.data.Source),
		})
	}
	return nil
}

// stopRediscovered stops the topics that the opposite direction mirrors without a failback. The forward direction
// discovers all topics again if it has lost its state with a replaced cluster.
func stopRediscovered(ctx context.Context, env *environment, retired map[string]*topicstate.Promotion) error {
	both := env.directions()
	var targets []string
	for _, record := range retired {
		if record.Failback == "" && both.mirrorsBack(record.Target) {
			targets = append(targets, record.Target)
		}
	}
	opposite, _ := env.opposite()
	if opposite == nil || len(targets) == 0 {
		return nil
	}

	ctx, cancel := context.WithTimeout(ctx, env.cfg.ReadTimeout)
	defer cancel()
	slices.Sort(targets)
	return opposite.retire(ctx, targets, false)
}
