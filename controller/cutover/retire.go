package cutover

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/causeway-mirror/causeway/controller/cutover/check"
	"github.com/causeway-mirror/causeway/controller/cutover/finding"
	"github.com/causeway-mirror/causeway/controller/cutover/history"
	"github.com/causeway-mirror/causeway/controller/gaps"
	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/offsets"
)

// retire declares the move of promoted topics final. It does not need the source.
func retire() *procedure {
	return &procedure{
		Steps: []step{
			// Accepts the gaps, and then stores the retirement. If the leader dies, the next leader repeats both, and keeps
			// the time of a stored retirement.
			{
				Name:        "retire",
				Description: "Stop watching the topics on {source}",
				Commits:     true,
				Do:          retireTopics,
				Preview:     previewRetire,
			},
		},
		Select:        selector{Promoted: chooseForRetire, BeforeFailback: true, NotInPromotion: true},
		Observe:       observePromoted,
		KeepsForecast: true,
		Next:          (*advice).afterRetire,
	}
}

// previewRetire lists what the source has or may have, and sets the report.
func previewRetire(ctx context.Context, env *environment, try *attempt) error {
	measured, err := env.finder.Measure(ctx, try.observed, gaps.ForGrowth)
	if err != nil {
		return err
	}
	try.data.setPartitions(measured.Promoted)
	try.add(check.Gaps(measured.Observation, finding.Warns))
	try.add(check.UnknownTails(measured.Promoted, false))

	both := env.directions()
	staying := slices.DeleteFunc(both.own.Unsettled(), try.Plan.Active)
	mirroredBack := slices.ContainsFunc(slices.Collect(maps.Values(both.own.Promoted)), both.handedOver)
	try.data.WholeRoute = len(staying) == 0 && both.own.mirrorsNothing() && !mirroredBack
	return nil
}

// retireTopics accepts the gaps that the dry run has reported, and ends the watch of the topics.
func retireTopics(ctx context.Context, env *environment, try *attempt) error {
	promoted := env.promotions.State().Promoted
	retired := map[string]*history.Promotion{}
	tails := map[string][]offsets.Gap{}
	for _, name := range try.Names() {
		if promoted[name] == nil {
			return finding.Refusal(try.data.Route, status.NotPromoted, name)
		}
		record := promoted[name].Clone()
		record.Retired = cmp.Or(record.Retired, time.Now().UTC())
		retired[name] = record
		tails[name] = record.AbandonedTails()
	}

	if err := env.gaps.Add(ctx, tails); err != nil {
		return err
	}
	if err := env.gaps.Accept(ctx, try.Names(), func(*offsets.Gap) bool { return true }); err != nil {
		return err
	}
	if err := endDiscovery(ctx, env.promotions, try.data); err != nil {
		return err
	}
	if err := env.promotions.Put(ctx, history.Change{Promoted: retired}); err != nil {
		return err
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
