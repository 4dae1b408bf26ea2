package metasync

import (
	"context"
	"errors"
	"maps"
	"slices"

	"github.com/causeway-mirror/causeway/internal/kafka/admin"
	"github.com/causeway-mirror/causeway/internal/status"
)

// Request is the argument of Release.
type Request struct {
	// Cutover is the ID of the plan. Once a call has made all of its ACL changes, a call with the same ID and topics
	// changes no ACL. A dry run needs no ID.
	Cutover string
	// Topics are any of the plan's topics. Unless DryRun is set, Deps.Topics must no longer list them. If it lists them
	// again, the next round withdraws the ACLs.
	Topics []Topic
	// WholeRoute is true if the cutover ends the discovery of topics.
	WholeRoute bool
	// WithSource reads the source, as a promote does. Otherwise Release uses the ACLs and the topic configs that the last
	// round has seen.
	WithSource bool
	// DryRun changes nothing.
	DryRun bool
}

// Released is the result of Release.
type Released struct {
	// Changes are the ACLs that were created or deleted and the configs that were set. A repeated call omits those of the
	// earlier call. They are Applied, or Pending in a dry run. A config that the route overrides is Skipped.
	Changes []Change
	// Unapplied are the changes that an operator has to make. Each has a Reason.
	Unapplied []Change
	// Warnings have the codes config_held, no_writer, extra_access and prefix_not_released. Their
	// subjects are source topics, the names in client ACLs, or ACLs.
	Warnings []status.Condition

	grants  []OwnerGrant       // only after a dry run
	ignored []admin.Binding    // see choice
	limits  []status.Condition // the warnings about prefixed topic ACLs
	synced  map[string]bool    // see Forecast
}

// add adds the changes of one kind.
func (result *Released) add(changes []Change, dryRun bool) {
	for _, c := range pointers(changes) {
		switch {
		case c.Status == Applied, c.Status == Pending && dryRun, c.Reason == overridden:
			result.Changes = append(result.Changes, *c)
		case c.lost && c.Kind == ACLs:
			warning := status.PrefixNotReleased.Of(status.ScopeResource, c.Name, c.Reason)
			result.Warnings = append(result.Warnings, warning)
			if !isClientACL(c.binding) { // the inventory reports a client ACL if an application would lack it
				result.limits = append(result.limits, warning)
			}
		case c.lost, c.Status == Blocked, c.Status == Waiting:
			result.Unapplied = append(result.Unapplied, *c)
		}
	}
}

// Release hands topics to the applications: it applies the changes that were Withheld. A dry run computes the same
// result, except that it cannot know which ACLs the target will reject. Release is idempotent, and does not wait for a
// round that is reading the source. With an error, the result may be incomplete, and a retry may succeed.
// offsets.ErrUnavailable always refers to Deps.Store, and means that the caller must retry.
func (s *Syncer) Release(ctx context.Context, req Request) (result Released, err error) {
	ctx, cancel := context.WithTimeout(ctx, s.cfg.Timeout)
	defer cancel()
	if len(req.Topics) == 0 || !s.enabled(Configs) && !s.enabled(ACLs) {
		return result, nil
	}

	topics, others := s.splitTopics(req.Topics)
	now, err := s.read(ctx, func() []Topic { return topics }, req.WithSource)
	if err != nil {
		return result, err
	}
	var source *sourceACLs
	if s.enabled(ACLs) && req.WithSource {
		source = s.readSource(ctx, now.sourceNames())
	}
	configs, configErr := s.planReleasedConfigs(ctx, *now, req.DryRun)

	// The source has been read, so the lock is never held while an unreachable source delays a request. The counter
	// makes a concurrent round plan again, because its old plan would withdraw the released ACLs.
	if !req.DryRun {
		s.applying.Lock()
		defer s.applying.Unlock()
		defer s.releases.Add(1)
	}
	if configs != nil {
		configErr = s.applyReleased(ctx, Configs, configs, req.DryRun)
		result.add(configs.plan(), req.DryRun)
		result.Warnings = append(result.Warnings, heldNotes(configs.plan())...)
		result.synced = s.syncedTopics(now)
	}
	if !s.enabled(ACLs) {
		return result, configErr
	}

	// The ACLs are released even after an error with the configs, because applications cannot start without them.
	acls, aclErr := s.newACLRound(ctx, now, source)
	if errors.Is(aclErr, errNoACLs) {
		return result, configErr
	}
	if aclErr != nil {
		return result, errors.Join(configErr, aclErr)
	}
	planned := acls.planRelease(ctx, &req, others)
	aclErr = s.applyReleased(ctx, ACLs, planned, req.DryRun)

	result.add(planned.plan(), req.DryRun)
	result.Warnings = append(result.Warnings, planned.warnings(req.DryRun)...)
	result.ignored = planned.chosen.ignored
	if req.DryRun {
		result.grants = planned.ownerGrants(slices.Collect(maps.Keys(planned.known.stored)))
	}
	return result, errors.Join(configErr, aclErr)
}

// applyReleased applies one part of a Release and emits its events, except in a dry run.
func (s *Syncer) applyReleased(ctx context.Context, kind Kind, planned round, dryRun bool) error {
	if dryRun {
		return nil
	}
	err := planned.apply(ctx)
	s.reportChanges(kind, planned.plan(), nil)
	return err
}

// planReleasedConfigs plans the configs of a Release. The result is nil if config sync is disabled.
func (s *Syncer) planReleasedConfigs(ctx context.Context, now snapshot, dryRun bool) (planned *configRound, err error) {
	if !s.enabled(Configs) {
		return nil, nil
	}
	if err = s.readHoldings(ctx, &now); err != nil {
		return nil, err
	}
	if now.source == nil { // a failover reads only the topics that it may change or report
		now.topics = slices.DeleteFunc(slices.Clone(now.topics), func(m *mirrored) bool {
			record := now.records[m.name]
			return len(record.Withheld)+len(record.Lifted)+len(now.holdings[m.name].Held) == 0
		})
	}
	if planned, err = s.planAllConfigs(ctx, &now, planConfigs); err != nil {
		return nil, err
	}
	if dryRun {
		planned.validate(ctx, Pending)
	}
	return planned, nil
}

func asPromoted(topics []Topic) []Topic {
	topics = slices.Clone(topics)
	for i := range topics {
		topics[i].Promoted = true
	}
	return topics
}

// splitTopics returns the topics to plan, and the other mirrored topics. The first result includes the mirrored topics
// that share a target topic with a promoted one, because they keep that target topic from being released.
func (s *Syncer) splitTopics(promoted []Topic) (planned, others []Topic) {
	sources := map[string]bool{}
	targets := map[string]bool{}
	planned = asPromoted(promoted)
	for _, t := range promoted {
		sources[t.Source] = true
		targets[t.Target] = true
	}
	for _, t := range s.deps.Topics() {
		if !targets[t.Target] {
			others = append(others, t)
		} else if !sources[t.Source] {
			planned = append(planned, t)
		}
	}
	return planned, others
}
