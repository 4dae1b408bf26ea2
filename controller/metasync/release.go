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

	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
	"github.com/causeway-mirror/causeway/internal/status"
)

// Request is the argument of Release.
type Request struct {
	// Cutover is the ID of the plan. If a topic is released again with the same ID, the source's ACLs count as they were
	// at the first call. A dry run needs no ID.
	Cutover string
	// Topics are any of the plan's topics. Unless DryRun is set, Deps.Topics must no longer list them. If it lists them
	// again, the next round withdraws the ACLs.
	Topics []Topic
	// WithSource reads the source. Otherwise Release uses the ACLs that the last round has seen, and changes no topic config.
	WithSource bool
	// DryRun changes nothing.
	DryRun bool
}

// Released is the result of Release.
type Released struct {
	// Changes are the ACLs that were created or deleted and the configs that were set. A repeated call omits those of the
	// earlier call.
	Changes []Change
	// Unapplied are the changes that an operator has to make. Each has a Reason.
	Unapplied []Change
	// Warnings have the codes no_writer, extra_access, access_restored and access_revoked. Their subjects are source
	// topics, or the names in group ACLs.
	Warnings []status.Condition

	ignored []cluster.Binding // see choice
}

// Release hands topics to the applications: it applies the changes that were Withheld. A dry run computes the same result,
// except that it cannot know which changes the target will reject. Release is idempotent, and does not wait for a round
// that is reading the source. With an error, the result may be incomplete, and a retry may succeed.
func (s *Syncer) Release(ctx context.Context, req Request) (result Released, err error) {
	ctx, cancel := context.WithTimeout(ctx, s.cfg.Timeout)
	defer cancel()
	withConfigs := s.enabled(Configs) && req.WithSource
	if len(req.Topics) == 0 || !withConfigs && !s.enabled(ACLs) {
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
	var configs round
	if withConfigs {
		configs, err = s.planAllConfigs(ctx, now)
	}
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
		for _, c := range r.plan() {
			if c.Status == applied || c.Status == Pending && req.DryRun {
				c.Status = Pending
				result.Changes = append(result.Changes, c)
			} else if c.Status == Blocked || c.Status == Waiting {
				result.Unapplied = append(result.Unapplied, c)
			}
		}
	}
	if configs != nil {
		finish(Configs, configs)
	}
	if !s.enabled(ACLs) {
		return result, err
	}
	r, aclErr := s.newACLRound(ctx, now, source)
	if aclErr == nil {
		planned := r.planRelease(req.Cutover, others)
		finish(ACLs, planned)
		result.Warnings, result.ignored = planned.warnings(req.DryRun), planned.chosen.ignored
	} else if !errors.Is(aclErr, errNoACLs) {
		err = errors.Join(err, aclErr)
	}
	return result, err
}

// AfterFailover returns the ACLs that the target need not have while the topics are mirrored: those that a failover
// would create, and those that are never copied back. It does not need the source.
func (s *Syncer) AfterFailover(ctx context.Context, topics []Topic) ([]cluster.Binding, error) {
	result, err := s.Release(ctx, Request{Topics: topics, DryRun: true})
	for i := range result.Changes {
		if c := &result.Changes[i]; c.Action == Create {
			result.ignored = append(result.ignored, c.binding)
		}
	}
	return result.ignored, err
}

// splitTopics returns the topics to plan, and the other mirrored topics. The first result includes the mirrored topics
// that share a target topic with a promoted one, because they keep that target topic from being released.
func (s *Syncer) splitTopics(promoted []Topic) (planned, others []Topic) {
	sources, targets := map[string]bool{}, map[string]bool{}
	for _, t := range promoted {
		t.Promoted, sources[t.Source], targets[t.Target] = true, true, true
		planned = append(planned, t)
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

func (r *aclRound) planRelease(cutover string, others []Topic) *releaseRound {
	rows := map[string]release{}
	for _, m := range r.now.topics {
		if rows[m.name] = r.history.releases[m.name]; cutover == "" || rows[m.name].Cutover != cutover {
			rows[m.name] = release{Cutover: cutover, At: r.history.now}
		}
	}
	for _, t := range others {
		r.in.origins[t.Target] = []string{t.Source}
		delete(r.in.released, t.Target)
	}
	r.in.clients = principals{}
	c := r.choose(func(target string) time.Time { return rows[target].At })
	r.in.source, r.in.clients = c.acls, c.clients
	r.changes = planACLs(r.in)
	for name, row := range rows {
		if row.Own == nil && !r.in.reverse {
			row.Own = c.own(name)
			rows[name] = row
		}
	}
	return &releaseRound{r, c, rows}
}

func (r *releaseRound) apply(ctx context.Context) error {
	promoted := slices.DeleteFunc(slices.Clone(r.now.topics), func(m *mirrored) bool { return !m.promoted() })
	return cmp.Or(r.storeHistory(ctx), r.storeReleases(ctx, promoted, r.rows), r.applyChanges(ctx))
}

// warnings adds to the warnings about recent revocations those about the principals that have access afterwards.
func (r *releaseRound) warnings(dryRun bool) []status.Condition {
	var created []cluster.Binding
	deleted := map[cluster.Binding]bool{}
	for i := range r.changes {
		if c := &r.changes[i]; c.Status == applied || c.Status == Pending && dryRun {
			if deleted[c.binding] = c.Action == Delete; c.Action == Create {
				created = append(created, c.binding)
			}
		}
	}
	after := cluster.NewIndex(slices.DeleteFunc(slices.Concat(r.in.target, created), func(b cluster.Binding) bool { return deleted[b] }))
	source, found := cluster.NewIndex(r.chosen.acls), r.chosen.warnings
	compare := func(kind kmsg.ACLResourceType, scope status.Scope, sourceName, targetName string, op kmsg.ACLOperation) {
		before := allowed(source.On(kind, sourceName), op, "")
		extra := allowed(slices.DeleteFunc(after.On(kind, targetName), isAdmin), op, r.in.principal).without(before)
		extra = slices.DeleteFunc(extra, func(principal string) bool { return !r.chosen.clients.overlaps(principal) })
		if len(extra) > 0 && !before[cluster.AnyPrincipal] {
			found = append(found, status.ExtraAccess.Of(scope, sourceName, describeAccess(op, scope, targetName, extra)))
		}
	}
	for _, m := range r.now.topics {
		topic := m.sources[0].Source
		if len(allowed(after.On(kmsg.ACLResourceTypeTopic, m.name), writes, r.in.principal)) == 0 {
			found = append(found, status.NoWriter.Of(status.ScopeTopic, topic, "no principal has WRITE on topic "+m.name))
		}
		compare(kmsg.ACLResourceTypeTopic, status.ScopeTopic, topic, m.name, writes)
		compare(kmsg.ACLResourceTypeTopic, status.ScopeTopic, topic, m.name, reads)
	}
	groups := map[string]bool{}
	for _, b := range r.chosen.targetGroups {
		groups[b.Name] = true
	}
	for _, name := range slices.Sorted(maps.Keys(groups)) {
		compare(kmsg.ACLResourceTypeGroup, status.ScopeGroup, name, name, reads)
	}
	return found
}

func describeAccess(op kmsg.ACLOperation, scope status.Scope, name string, principals []string) string {
	return fmt.Sprintf("%s on %s %s for %s", op, scope, name, strings.Join(principals, ", "))
}

// choice selects from the history the source's ACLs that count for some topics: the ACLs of each topic as literal ACLs,
// and the group ACLs of the topics' clients.
type choice struct {
	*aclRound

	acls     []cluster.Binding
	clients  principals
	warnings []status.Condition
	ignored  []cluster.Binding // the ACLs that are not copied back, with the names that they would have on the target

	foreign      cluster.Index                // the target's ACLs that the route has not created
	groups       map[string][]cluster.Binding // the source's group ACLs, by principal
	targetGroups []cluster.Binding            // the group ACLs of foreign
	groupACLs    map[cluster.Binding]bool     // the chosen group ACLs
	topicACLs    map[string][]cluster.Binding // the chosen topic ACLs by target topic, with its name
	topicClients map[string]principals        // by target topic
}

// choose returns the choice for the round's topics. at returns the time that counts for a target topic.
func (r *aclRound) choose(at func(target string) time.Time) *choice {
	c := &choice{
		aclRound: r, clients: principals{}, foreign: r.in.foreign(), groups: map[string][]cluster.Binding{},
		groupACLs: map[cluster.Binding]bool{}, topicACLs: map[string][]cluster.Binding{}, topicClients: map[string]principals{},
	}
	all := slices.Collect(maps.Keys(r.history.spans))
	for _, b := range all {
		if b.Resource == kmsg.ACLResourceTypeGroup && isMarker(b) {
			c.acls = append(c.acls, existing([]timed{{b, r.history.spans[b]}}, r.history.now)...)
		} else if b.Resource == kmsg.ACLResourceTypeGroup {
			c.groups[b.Principal] = append(c.groups[b.Principal], b)
		}
	}
	c.targetGroups = slices.DeleteFunc(slices.Clone(r.in.target), func(b cluster.Binding) bool {
		return b.Resource != kmsg.ACLResourceTypeGroup || r.in.owned[b]
	})
	source, target, done := cluster.NewIndex(all), cluster.NewIndex(r.in.target), map[string]bool{}
	for _, m := range r.now.topics {
		clients := principals{}
		clients.add(target.On(kmsg.ACLResourceTypeTopic, m.name), r.in.principal)
		for _, t := range m.sources {
			forward := r.history.forward[t.Source]
			acls := c.resolve(source.On(kmsg.ACLResourceTypeTopic, t.Source), forward.Own, at(m.name), t.Source, m.name)
			for _, b := range acls {
				c.acls, c.topicACLs[m.name] = append(c.acls, literalOn(b, t.Source)), append(c.topicACLs[m.name], literalOn(b, m.name))
			}
			clients.add(acls, r.in.principal)
			// Many topics have the same clients, so their group ACLs are chosen once.
			if key := fmt.Sprint(at(m.name), forward.At, clients); !done[key] {
				done[key] = true
				for _, b := range c.resolve(c.groupsOf(clients), forward.Own, at(m.name), "", "") {
					c.groupACLs[b] = true
				}
			}
		}
		maps.Copy(c.clients, clients)
		c.topicClients[m.name] = clients
	}
	c.acls = slices.AppendSeq(c.acls, maps.Keys(c.groupACLs))
	slices.SortFunc(c.warnings, func(a, b status.Condition) int { return cmp.Compare(a.String(), b.String()) })
	c.warnings = slices.CompactFunc(c.warnings, func(a, b status.Condition) bool { return a.String() == b.String() })
	return c
}

func (c *choice) groupsOf(clients principals) (acls []cluster.Binding) {
	for principal, own := range c.groups {
		if clients.overlaps(principal) {
			acls = append(acls, own...)
		}
	}
	return acls
}

// resolve returns those of the source's ACLs that count at a given time. They are the ACLs of one topic, which has the
// given names, or group ACLs if the names are empty.
func (c *choice) resolve(all []cluster.Binding, own ownACLs, at time.Time, source, target string) []cluster.Binding {
	onTarget := func(b cluster.Binding) cluster.Binding {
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
		for _, key := range standsFor {
			if original, err := parseKey(key); err == nil && b.Covers(original) { // a forged row must not grant more
				acls = append(acls, timed{original, a.span})
			}
		}
	}
	switch {
	case !c.in.releasing():
	case source != "":
		c.undoStop(acls, status.ScopeTopic, source, writes, at)
		c.undoStop(acls, status.ScopeTopic, source, reads, at)
	default:
		changed := slices.DeleteFunc(slices.Clone(acls), func(a timed) bool { return len(recentChanges([]timed{a}, at)) == 0 })
		names := map[string]bool{}
		for _, a := range acls {
			if slices.ContainsFunc(changed, func(b timed) bool { return b.Matches(a.Name) }) {
				names[a.Name] = true
			}
		}
		for _, name := range slices.Sorted(maps.Keys(names)) {
			c.undoStop(acls, status.ScopeGroup, name, reads, at)
		}
	}
	chosen := existing(acls, at)
	// An ALLOW that the target lacks must not be created without the DENY ACLs that restrict it.
	return append(chosen, slices.DeleteFunc(existing(ignored, at), func(d cluster.Binding) bool {
		return !d.Deny || !slices.ContainsFunc(chosen, func(b cluster.Binding) bool {
			return !b.Deny && overlap(onTarget(d), onTarget(b)) && restricts(d, b) && !c.foreign.Covers(onTarget(b))
		})
	})...)
}

func (c *choice) undoStop(acls []timed, scope status.Scope, name string, op kmsg.ACLOperation, at time.Time) {
	restored, revoked := undoStop(acls, name, op, at, c.deps.Source.Config.Identity().Principal)
	if len(restored) > 0 {
		c.warnings = append(c.warnings, status.AccessRestored.Of(scope, name, describeAccess(op, scope, name, restored)))
	}
	if len(revoked) > 0 {
		c.warnings = append(c.warnings, status.AccessRevoked.Of(scope, name, describeAccess(op, scope, name, revoked)))
	}
}

// own returns release.Own for a target topic.
func (c *choice) own(target string) ownACLs {
	own := ownACLs{}
	add := func(b cluster.Binding, chosen []cluster.Binding) {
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
	for _, b := range c.targetGroups {
		if c.topicClients[target].overlaps(b.Principal) {
			add(b, slices.Collect(maps.Keys(c.groupACLs)))
		}
	}
	return own
}
