package controller

import (
	"context"
	"time"

	"github.com/causeway-mirror/causeway/controller"
	"github.com/causeway-mirror/causeway/internal/app/process"
	"github.com/causeway-mirror/causeway/internal/backoff"
	"github.com/causeway-mirror/causeway/internal/coordination"
)

const (
	// otherTermsTimeout limits the wait for the terms of the other routes, which start separately after an election.
	otherTermsTimeout = 5 * time.Second
	otherTermsPoll    = 20 * time.Millisecond
)

// manualTopicsOfOthers implements controller.Deps.TakenTopics. The workers detect overlapping patterns from the
// configuration, but only the leader knows the topics that were added by hand.
func manualTopicsOfOthers(own *process.Route, all Routes) func(context.Context) map[string]string {
	return func(ctx context.Context) map[string]string {
		if all == nil || own.Handler == nil {
			return nil
		}
		ctx, cancel := context.WithTimeout(ctx, otherTermsTimeout)
		defer cancel()
		taken, entries := map[string]string{}, all.Entries()
		for i := range entries {
			other, running := all.Controller(entries[i].Name)
			if !running || other.scope == own || other.scope.Handler == nil || !other.scope.File().SameClusters(own.File()) {
				continue
			}
			for name, topic := range topicsOnceLeading(ctx, other.Controller) {
				if topic.Origin != coordination.OriginDiscovered && other.scope.Handler.TargetName(name) == own.Handler.TargetName(name) {
					taken[name] = entries[i].Name
				}
			}
		}
		return taken
	}
}

// topicsOnceLeading waits for the term of a controller, and returns its topics. It returns nil if ctx ends first.
func topicsOnceLeading(ctx context.Context, c *controller.Controller) map[string]coordination.Topic {
	for again := true; again; again = backoff.Sleep(ctx, otherTermsPoll) {
		if term, err := c.Term(); err == nil {
			return term.State().Topics
		}
	}
	return nil
}
