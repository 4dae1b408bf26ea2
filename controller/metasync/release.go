package metasync

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/internal/kafka/admin"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/internal/topicconfig"
	"github.com/causeway-mirror/causeway/offsets"
)

// Request is the argument of Release.
type Request struct {
	// Cutover is the ID of the plan. If a topic is released again with the same ID, the source's ACLs count as they were
	// at the first call. A dry run needs no ID.
	Cutover string
	// Topics are any of the plan's topics. Unless DryRun is set, Deps.Topics must no longer list them. If it lists them
	// again, the next round withdraws the ACLs.
	Topics []Topic
	// WholeRoute is true if the cutover ends the discovery of topics.
	WholeRoute bool
	// WithSource reads the source. Otherwise Release uses the ACLs and the topic configs that the last round has seen.
	WithSource bool
	// DryRun changes nothing.
	DryRun bool
}

// Released is the result of Release.
type Released struct {
	// Changes are the ACLs that were created or deleted and the configs that were set. A repeated call omits those of the
	// earlier call. A config that the route overrides is listed as Skipped.
	Changes []Change
	// Unapplied are the changes that an operator has to make. Each has a Reason.
	Unapplied []Change
	// Warnings have the codes no_writer, extra_access, access_restored, access_revoked and prefix_not_released. Their
	// subjects are source topics, the names in client ACLs, or ACLs.
	Warnings []status.Condition

	ignored []admin.Binding // see choice
}

// add adds the changes of one kind.
func (result *Released) add(changes []Change, dryRun bool) {
	for _, c := range pointers(changes) {
		switch {
		case c.Status == applied, c.Status == Pending && dryRun:
			result.Changes = append(result.Changes, *c)
			result.Changes[len(result.Changes)-1].Status = Pending
		case c.Reason == overridden:
			result.Changes = append(result.Changes, *c)
		case c.lost && c.Kind == ACLs:
			result.Warnings = append(result.Warnings, status.PrefixNotReleased.Of(status.ScopeResource, c.Name, c.Reason))
		case c.lost, c.Status == Blocked, c.Status == Waiting:
			result.Unapplied = append(result.Unapplied, *c)
		}
	}
}

// Release hands topics to the applications: it applies the changes that were Withheld. A dry run computes the same result,
// except that it cannot know which ACLs the target will reject. Release is idempotent, and does not wait for a round
// that is reading the source. With an error, the result may be incomplete, and a retry may succeed.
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
	configs, err := s.planReleasedConfigs(ctx, *now, req.DryRun)
	if !req.DryRun {
		s.applying.Lock()
		defer s.applying.Unlock()
		defer s.releases.Add(1)
	}
	finish := func(kind Kind, r round) {
		if !req.DryRun {
			err = errors.Join(err, r.apply(ctx))
			s.reportChanges(kind, r.plan(), nil)
		}
		result.add(r.plan(), req.DryRun)
	}
	if configs != nil {
		finish(Configs, configs)
	}
	if !s.enabled(ACLs) {
		return result, err
	}
	r, aclErr := s.newACLRound(ctx, now, source)
	if aclErr == nil {
		planned := r.planRelease(ctx, &req, others)
		finish(ACLs, planned)
		result.Warnings = append(result.Warnings, planned.warnings(req.DryRun)...)
		result.ignored = planned.chosen.ignored
	} else if !errors.Is(aclErr, errNoACLs) {
		err = errors.Join(err, aclErr)
	}
	return result, err
}

// planReleasedConfigs plans the configs of a Release. The result is nil if config sync is disabled.
func (s *Syncer) planReleasedConfigs(ctx context.Context, now snapshot, dryRun bool) (planned *configRound, err error) {
	if now.source == nil { // a failover reads only the topics that it may change
		now.topics = slices.DeleteFunc(slices.Clone(now.topics), func(m *mirrored) bool {
			record := now.records[m.name]
			return len(record.Withheld)+len(record.Lifted)+len(record.Writers) == 0
		})
	}
	if !s.enabled(Configs) {
		return nil, nil
	}
	if planned, err = s.planAllConfigs(ctx, &now, planConfigs); err != nil {
		return nil, err
	}
	if planned.dependsOnWriters() {
		planned.share(ctx)
	}
	if dryRun {
		planned.validate(ctx, Pending)
	}
	return planned, nil
}

// Reclaim prepares target topics that applications have used for mirroring: it lifts their timestamp limits, and lets them keep
// the timestamps of mirrored records. A round would do that only after the first records. Reclaim does not read the source, and
// it is idempotent. It returns the changes that an operator has to make. A reverse direction also learns which configs of
// its source topics are settings for that cluster.
func (s *Syncer) Reclaim(ctx context.Context, topics []Topic) (unapplied []Change, err error) {
	uncopied := s.copyOriginals(ctx, topics)
	unapplied, err = s.liftTimestampLimits(ctx, topics)
	return unapplied, errors.Join(uncopied, err)
}

func (s *Syncer) liftTimestampLimits(ctx context.Context, topics []Topic) (unapplied []Change, err error) {
	if !s.enabled(Configs) {
		return nil, nil
	}
	now, err := s.read(ctx, func() []Topic { return topics }, false)
	if err != nil {
		return nil, err
	}
	r, err := s.planAllConfigs(ctx, now, planStandby)
	if err != nil {
		return nil, err
	}
	err = r.apply(ctx)
	s.reportChanges(Configs, r.changes, nil)
	return slices.DeleteFunc(r.changes, func(c Change) bool { return c.Status != Blocked }), err
}

// Forecast is what a failover of the whole route would do.
type Forecast struct {
	// ACLs are those that the target need not have while the topics are mirrored: those that the failover would create, and
	// those that are never copied back.
	ACLs []admin.Binding
	// Configs are the configs that the failover would set, by target topic.
	Configs map[string]map[string]string
	// Limits have the codes config_differs and prefix_not_released.
	Limits []status.Condition
	// Shared has the target topics that other routes write too. Their synced configs need not equal those of the source.
	Shared map[string]bool
	// Originals are the arguments for topicconfig.Policy.WithoutStandbySettings, by source topic.
	Originals map[string]topicconfig.Original
}

// AfterFailover returns the result of a dry run for all topics of the route. It does not need the source.
func (s *Syncer) AfterFailover(ctx context.Context, topics []Topic) (Forecast, error) {
	result, err := s.Release(ctx, Request{Topics: topics, WholeRoute: true, DryRun: true})
	forecast := Forecast{ACLs: result.ignored, Configs: map[string]map[string]string{}}
	forecast.Limits = slices.DeleteFunc(result.Warnings, func(c status.Condition) bool { return c.Code != status.PrefixNotReleased })
	for _, c := range pointers(result.Changes) {
		if c.Action == Create {
			forecast.ACLs = append(forecast.ACLs, c.binding)
		} else if c.Action == Set && c.Status == Pending {
			forecast.Configs[c.Topic] = topicconfig.With(forecast.Configs[c.Topic], map[string]string{c.Name: c.Desired})
		}
	}
	for _, c := range pointers(result.Unapplied) {
		if c.lost {
			forecast.Limits = append(forecast.Limits, status.ConfigDiffers.Of(status.ScopeTopic, c.source, fmt.Sprintf("a failover cannot %s: %s", c, c.Reason)))
		}
	}
	if err != nil {
		return forecast, err
	}
	err = s.forecastDifferences(ctx, topics, &forecast)
	return forecast, err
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

// releaseRound is the ACL part of a Release.
type releaseRound struct {
	*aclRound

	chosen *choice
	rows   map[string]release // by target topic
}

// planRelease plans the ACLs of a Release, and the Withheld ACLs of the sync plan. others are the topics that stay mirrored.
func (r *aclRound) planRelease(ctx context.Context, req *Request, others []Topic) *releaseRound {
	rows := map[string]release{}
	cutover := req.Cutover
	for _, m := range r.now.topics {
		rows[m.name] = r.history.releases[m.name]
		if cutover == "" || rows[m.name].Cutover != cutover {
			rows[m.name] = release{Cutover: cutover, At: r.history.now}
		}
	}
	for _, t := range others {
		r.in.origins[t.Target] = []string{t.Source}
		delete(r.in.released, t.Target)
	}
	r.in.clients = principals{}
	chosen := r.choose(func(target string) time.Time { return rows[target].At })
	r.in.source = chosen.acls
	r.in.clients = chosen.clients
	prefixed := chosen.prefixedACLs(ctx, req, others)
	for _, p := range prefixed {
		if p.obstacle == "" {
			r.in.wholePrefixes = append(r.in.wholePrefixes, p.Binding)
		}
	}
	r.changes = planACLs(r.in)
	r.changes = append(r.changes, narrowed(prefixed, admin.NewBindingIndex(r.targetAfter(Pending)))...)
	for name, row := range rows {
		if row.Own == nil && !r.in.reverse {
			row.Own = chosen.own(name)
			rows[name] = row
		}
	}
	return &releaseRound{r, chosen, rows}
}

// apply stores the release, and then changes the ACLs.
//
// Applications start to write as soon as the broker has their ACLs, so the decision must be durable by then. Without
// the history and release.At, a retry would plan from other source ACLs, and could delete an ACL that is in use.
// Without release.Own, a failback would copy the standby's own ACLs to a cluster that has never granted that access.
//
// A full table is the exception. No retry can store the rows, and a failover must not end without writers. The ACLs
// are then changed, and the error is still returned.
func (r *releaseRound) apply(ctx context.Context) error {
	historyErr := r.storeHistory(ctx)
	if historyErr != nil && !errors.Is(historyErr, offsets.ErrTableFull) {
		return historyErr
	}

	promoted := slices.DeleteFunc(slices.Clone(r.now.topics), func(m *mirrored) bool { return !m.promoted() })
	releasesErr := r.storeReleases(ctx, promoted, r.rows)
	if releasesErr != nil && !errors.Is(releasesErr, offsets.ErrTableFull) {
		return releasesErr
	}

	applyErr := r.applyChanges(ctx)
	return errors.Join(historyErr, releasesErr, applyErr)
}

// warnings adds to the warnings about recent revocations those about the principals that have access afterwards.
func (r *releaseRound) warnings(dryRun bool) []status.Condition {
	done := applied
	if dryRun {
		done = Pending
	}
	after := admin.NewBindingIndex(r.targetAfter(done))
	source := admin.NewBindingIndex(r.chosen.acls)
	found := r.chosen.warnings
	compare := func(kind kmsg.ACLResourceType, sourceName, targetName string, op kmsg.ACLOperation) {
		before := allowed(source.On(kind, sourceName), op, "")
		extra := allowed(slices.DeleteFunc(after.On(kind, targetName), isAdmin), op, r.in.principal).without(before)
		extra = slices.DeleteFunc(extra, func(principal string) bool { return !r.chosen.clients.overlaps(principal) })
		if len(extra) > 0 && !before[admin.AnyPrincipal] {
			found = append(found, status.ExtraAccess.Of(scopeOf(kind), sourceName, describeAccess(op, resource{kind, targetName}, extra)))
		}
	}
	for _, m := range r.now.topics {
		topic := m.sources[0].Source
		if len(allowed(after.On(kmsg.ACLResourceTypeTopic, m.name), writes, r.in.principal)) == 0 {
			found = append(found, status.NoWriter.Of(status.ScopeTopic, topic, "no principal has WRITE on topic "+m.name))
		}
		compare(kmsg.ACLResourceTypeTopic, topic, m.name, writes)
		compare(kmsg.ACLResourceTypeTopic, topic, m.name, reads)
	}
	groups := map[string]bool{}
	for _, b := range r.chosen.foreignClientACLs {
		if b.Resource == kmsg.ACLResourceTypeGroup {
			groups[b.Name] = true
		}
	}
	for _, name := range slices.Sorted(maps.Keys(groups)) {
		compare(kmsg.ACLResourceTypeGroup, name, name, reads)
	}
	return found
}

func describeAccess(op kmsg.ACLOperation, what resource, principals []string) string {
	return fmt.Sprintf("%s on %s %s for %s", op, strings.ToLower(what.kind.String()), what.name, strings.Join(principals, ", "))
}

func scopeOf(kind kmsg.ACLResourceType) status.Scope {
	switch kind {
	case kmsg.ACLResourceTypeTopic:
		return status.ScopeTopic
	case kmsg.ACLResourceTypeGroup:
		return status.ScopeGroup
	default:
		return status.ScopeResource
	}
}

// choice selects from the history the source's ACLs that count for some topics: the ACLs of each topic as literal ACLs,
// and the client ACLs of the topics' clients.
type choice struct {
	*aclRound

	acls     []admin.Binding
	clients  principals
	warnings []status.Condition
	ignored  []admin.Binding // the ACLs that are not copied back, with the names that they would have on the target

	foreign           admin.BindingIndex         // the target's ACLs that the route has not created
	byPrincipal       map[string][]admin.Binding // the source's client ACLs
	foreignClientACLs []admin.Binding
	clientACLs        map[admin.Binding]bool     // the chosen client ACLs
	originals         map[admin.Binding]bool     // the chosen topic ACLs as the source has them, and its ignored DENY ACLs
	topicACLs         map[string][]admin.Binding // the chosen topic ACLs by target topic, with its name
	topicClients      map[string]principals      // by target topic
}

// choose returns the choice for the round's topics. at returns the time that counts for a target topic.
func (r *aclRound) choose(at func(target string) time.Time) *choice {
	chosen := &choice{
		aclRound:     r,
		clients:      principals{},
		foreign:      r.in.foreign(),
		byPrincipal:  map[string][]admin.Binding{},
		originals:    map[admin.Binding]bool{},
		clientACLs:   map[admin.Binding]bool{},
		topicACLs:    map[string][]admin.Binding{},
		topicClients: map[string]principals{},
	}
	all := slices.Collect(maps.Keys(r.history.spans))
	for _, b := range all {
		if isDirectionTag(b) {
			chosen.acls = append(chosen.acls, existing([]timed{{b, r.history.spans[b]}}, r.history.now)...)
		} else if isClientACL(b) {
			chosen.byPrincipal[b.Principal] = append(chosen.byPrincipal[b.Principal], b)
		}
	}
	chosen.foreignClientACLs = slices.DeleteFunc(slices.Clone(r.in.target), func(b admin.Binding) bool {
		return !isClientACL(b) || r.in.owned[b]
	})
	source := admin.NewBindingIndex(all)
	target := admin.NewBindingIndex(r.in.target)
	done := map[string]bool{}
	for _, topic := range r.now.topics {
		clients := principals{}
		clients.add(target.On(kmsg.ACLResourceTypeTopic, topic.name), r.in.principal)
		for _, t := range topic.sources {
			forward := r.history.forward[t.Source]
			acls := chosen.resolve(source.On(kmsg.ACLResourceTypeTopic, t.Source), forward.Own, at(topic.name), t.Source, topic.name)
			for _, b := range acls {
				chosen.acls, chosen.topicACLs[topic.name] = append(chosen.acls, literalOn(b, t.Source)), append(chosen.topicACLs[topic.name], literalOn(b, topic.name))
				chosen.originals[b] = true
			}
			clients.add(acls, r.in.principal)
			// Many topics have the same clients, so their client ACLs are chosen once.
			if key := fmt.Sprint(at(topic.name), forward.At, clients); !done[key] {
				done[key] = true
				for _, b := range chosen.resolve(chosen.clientACLsOf(clients), forward.Own, at(topic.name), "", "") {
					chosen.clientACLs[b] = true
				}
			}
		}
		maps.Copy(chosen.clients, clients)
		chosen.topicClients[topic.name] = clients
	}
	chosen.acls = slices.AppendSeq(chosen.acls, maps.Keys(chosen.clientACLs))
	slices.SortFunc(chosen.warnings, func(a, b status.Condition) int { return cmp.Compare(a.String(), b.String()) })
	chosen.warnings = slices.CompactFunc(chosen.warnings, func(a, b status.Condition) bool { return a.String() == b.String() })
	return chosen
}

func (c *choice) clientACLsOf(clients principals) (acls []admin.Binding) {
	for principal, own := range c.byPrincipal {
		if clients.overlaps(principal) {
			acls = append(acls, own...)
		}
	}
	return acls
}

// resolve returns those of the source's ACLs that count at a given time. They are the ACLs of one topic, which has the
// given names, or client ACLs if the names are empty.
func (c *choice) resolve(all []admin.Binding, own ownACLs, at time.Time, source, target string) []admin.Binding {
	onTarget := func(b admin.Binding) admin.Binding {
		if target == "" {
			return b
		}
		return literalOn(b, target)
	}
	var acls, ignored []timed
	for _, b := range all {
		a := timed{b, c.history.spans[b]}
		standsFor, isOwn := own[ownedKey(b)]
		if !isOwn {
			acls = append(acls, a)
			continue
		}
		ignored, c.ignored = append(ignored, a), append(c.ignored, onTarget(b))
		c.originals[b] = c.originals[b] || b.Deny && a.at(at)
		for _, key := range standsFor {
			if original, err := parseKey(key); err == nil && b.Covers(original) { // a forged row must not grant more
				acls = append(acls, timed{original, a.span})
			}
		}
	}
	switch {
	case !c.in.releasing():
	case source != "":
		c.undoStop(acls, resource{kmsg.ACLResourceTypeTopic, source}, writes, at)
		c.undoStop(acls, resource{kmsg.ACLResourceTypeTopic, source}, reads, at)
	default:
		changed := slices.DeleteFunc(slices.Clone(acls), func(a timed) bool { return len(recentChanges([]timed{a}, at)) == 0 })
		affected := map[resource]bool{}
		for _, a := range acls {
			if slices.ContainsFunc(changed, func(b timed) bool { return b.Resource == a.Resource && b.Matches(a.Name) }) {
				affected[resource{a.Resource, a.Name}] = true
			}
		}
		for _, what := range slices.SortedFunc(maps.Keys(affected), func(a, b resource) int { return cmp.Compare(a.name, b.name) }) {
			c.undoStop(acls, what, clientOperation(what.kind), at)
		}
	}
	chosen := existing(acls, at)
	// An ALLOW that the target lacks must not be created without the DENY ACLs that restrict it.
	return append(chosen, slices.DeleteFunc(existing(ignored, at), func(d admin.Binding) bool {
		return !d.Deny || !slices.ContainsFunc(chosen, func(b admin.Binding) bool {
			return !b.Deny && overlap(onTarget(d), onTarget(b)) && restricts(d, b) && !c.foreign.Covers(onTarget(b))
		})
	})...)
}

func (c *choice) undoStop(acls []timed, what resource, op kmsg.ACLOperation, at time.Time) {
	restored, revoked := undoStop(acls, what, op, at, c.deps.Source.Config.Identity().Principal)
	if len(restored) > 0 {
		c.warnings = append(c.warnings, status.AccessRestored.Of(scopeOf(what.kind), what.name, describeAccess(op, what, restored)))
	}
	if len(revoked) > 0 {
		c.warnings = append(c.warnings, status.AccessRevoked.Of(scopeOf(what.kind), what.name, describeAccess(op, what, revoked)))
	}
}

// own returns release.Own for a target topic.
func (c *choice) own(target string) ownACLs {
	own := ownACLs{}
	add := func(b admin.Binding, chosen []admin.Binding) {
		keys := []string{}
		for _, original := range chosen {
			for _, original.Operation = range operationsOf(original) {
				if b.Covers(original) {
					keys = append(keys, ownedKey(original))
				}
			}
		}
		own[ownedKey(b)] = slices.Compact(slices.Sorted(slices.Values(keys)))
	}
	for _, b := range c.foreign.On(kmsg.ACLResourceTypeTopic, target) {
		add(b, c.topicACLs[target])
	}
	for _, b := range c.foreignClientACLs {
		if c.topicClients[target].overlaps(b.Principal) {
			add(b, slices.Collect(maps.Keys(c.clientACLs)))
		}
	}
	return own
}
