package metasync

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/internal/kafka/admin"
	"github.com/causeway-mirror/causeway/internal/kafka/errclass"
	"github.com/causeway-mirror/causeway/internal/topicconfig"
	"github.com/causeway-mirror/causeway/offsets"
)

// ownedFormat is the key of an ACL in the table of the ACLs that the route has created. docs/development/formats.md
// describes it.
const ownedFormat = "%d %t %q %q %q %d %t"

func ownedKey(b admin.Binding) string {
	return fmt.Sprintf(ownedFormat, b.Resource, b.Prefixed, b.Name, b.Principal, b.Host, b.Operation, b.Deny)
}

func parseKey(key string) (b admin.Binding, err error) {
	_, err = fmt.Sscanf(key, ownedFormat, &b.Resource, &b.Prefixed, &b.Name, &b.Principal, &b.Host, &b.Operation, &b.Deny)
	if err != nil {
		return b, fmt.Errorf("row %s: %w: %w", key, offsets.ErrCorrupt, err)
	}
	return b, nil
}

func ownedTable(store offsets.DocumentStore) offsets.Table[struct{}] {
	return offsets.Table[struct{}]{Store: store, Name: "created-acls"}
}

// readOwned returns the ACLs that the route has created.
func (s *Syncer) readOwned(ctx context.Context) (map[admin.Binding]bool, error) {
	if s.deps.Store == nil {
		return map[admin.Binding]bool{}, nil
	}
	return loadOwned(ctx, s.deps.Store)
}

func loadOwned(ctx context.Context, store offsets.DocumentStore) (map[admin.Binding]bool, error) {
	rows, err := ownedTable(store).Load(ctx)
	if err != nil {
		return nil, fmt.Errorf("read which ACLs the route created: %w", err)
	}
	owned := map[admin.Binding]bool{}
	for key := range rows {
		b, err := parseKey(key)
		if err != nil {
			return nil, fmt.Errorf("read which ACLs the route created: %w", err)
		}
		// ACL sync creates no other ACL. Without this check, a forged row could get any ACL of the target deleted.
		allOnCluster := b.Resource == kmsg.ACLResourceTypeCluster && b.Operation == kmsg.ACLOperationAll
		if b.Resource == kmsg.ACLResourceTypeTopic || isClientACL(b) && !allOnCluster {
			owned[b] = true
		}
	}
	return owned, nil
}

// setOwned adds ACLs to the table of created ACLs, or removes them.
func (s *Syncer) setOwned(ctx context.Context, bindings []admin.Binding, owned bool) error {
	keys := make([]string, len(bindings))
	for i, b := range bindings {
		keys[i] = ownedKey(b)
	}
	err := ownedTable(s.deps.Store).Update(ctx, keys, func(string, struct{}, bool) (struct{}, bool) { return struct{}{}, owned })
	if err != nil {
		return fmt.Errorf("store which ACLs the route created: %w", err)
	}
	return nil
}

// aclRound is one round of ACL sync.
type aclRound struct {
	*Syncer

	now        *snapshot
	in         *aclInput
	source     *sourceACLs
	known      knownACLs
	prefixes   map[string]string // see aclInput.prefixes
	changes    []Change
	unfinished []admin.Binding // the ACLs whose change has failed, or was not tried after a failure
}

// errNoACLs means that the source has never had ACLs. The plan shows this error, but a round has nothing to do and
// succeeds. MirrorMaker 2 does the same, and its files enable ACL sync by default.
var errNoACLs = errors.New("there are no ACLs to copy")

// newACLRound reads the target's ACLs and the route's state. source is nil if the source is not read. The input of the
// result has no ACLs of the source yet.
func (s *Syncer) newACLRound(ctx context.Context, now *snapshot, source *sourceACLs) (*aclRound, error) {
	current := &aclRound{Syncer: s, now: now, source: source}
	owned, err := s.readOwned(ctx)
	if err != nil {
		return nil, err
	}
	if source != nil && source.err != nil {
		if errors.Is(source.err, admin.ErrNoAuthorizer) && len(owned) == 0 {
			return nil, fmt.Errorf("%w: %w", errNoACLs, source.err)
		}
		return nil, source.err
	}
	if current.known, err = s.readKnown(ctx, now, source); err != nil {
		return nil, err
	}
	target, err := s.deps.Target.Admin.Bindings(ctx)
	if source == nil && len(current.known.source) == 0 && len(target.All) == 0 && (err == nil || needsOperator(err)) {
		return nil, errNoACLs
	} else if err != nil {
		return nil, err
	}
	ignoresSubnets, err := s.deps.Target.Admin.IgnoresSubnets(ctx, current.known.source, target.All)
	if err != nil {
		return nil, err
	}

	current.in = &aclInput{
		ignoresSubnets: ignoresSubnets,
		target:         admin.Effective(target.All, ignoresSubnets),
		sourceID:       now.sourceID,
		targetID:       now.target.ClusterID,
		owned:          owned,
		literalOnly:    target.LiteralOnly,
		topics:         now.topics,
		origins:        now.origins(s.deps.TargetName),
		readers:        *s.readers.Load(),
		onSource:       admin.NewBindingIndex(current.known.source),
		released:       map[string]bool{},
		reverse:        s.deps.Forward != nil,
		principal:      s.deps.Target.Config.Identity().Principal,
		deadLetter:     s.cfg.DeadLetterTopic,
		dropLoops:      s.cfg.DropLoops,
	}
	for name := range current.known.releases {
		current.in.released[name] = true
	}
	for name := range current.in.origins { // applications may have created the topic after a cutover
		current.in.released[name] = current.in.released[name] || s.deps.MirroredBack != nil && s.deps.MirroredBack(name)
	}
	if !target.LiteralOnly {
		current.prefixes, err = s.targetPrefixes(ctx, current.known.source)
	}
	return current, err
}

// planAllACLs reads the ACLs of both clusters and plans the changes.
func (s *Syncer) planAllACLs(ctx context.Context, now *snapshot) (round, error) {
	r, err := s.newACLRound(ctx, now, s.readSource(ctx, now.sourceNames()))
	if err != nil {
		return nil, err
	}
	r.in.source = r.source.all
	if r.in.reverse {
		r.in.source = r.choose().acls
	} else {
		r.in.prefixes = r.prefixes
	}
	r.changes = planACLs(r.in)
	r.changes = append(r.changes, r.withheld(ctx)...)
	sortChanges(r.changes)
	return r, nil
}

// withheld returns the changes of a Release of the whole route that follows the round.
func (r *aclRound) withheld(ctx context.Context) (changes []Change) {
	if len(r.now.topics) == 0 {
		return nil
	}
	next := *r
	now := *r.now
	in := *r.in
	next.now = &now
	next.in = &in
	req := &Request{WholeRoute: true}
	listed := map[string]bool{}
	for _, m := range r.now.topics {
		req.Topics = append(req.Topics, m.sources...)
	}

	in.target = r.targetAfter(Pending)
	now.topics = make([]*mirrored, len(r.now.topics))
	in.owned = maps.Clone(in.owned)
	for i, m := range r.now.topics {
		now.topics[i] = &mirrored{name: m.name, sources: asPromoted(m.sources)}
	}
	for _, c := range pointers(r.changes) {
		listed[c.ID()] = true
		if c.Status == Pending {
			in.owned[c.binding] = c.Action == Create
		}
	}
	maps.DeleteFunc(in.owned, func(_ admin.Binding, owned bool) bool { return !owned })
	in.topics = now.topics

	for _, c := range pointers(next.planRelease(ctx, req, nil).changes) {
		switch {
		case listed[c.ID()], c.Status == Skipped && !c.lost:
			continue
		case c.Status == Pending:
			c.withhold()
		default:
			c.lose(c.Reason)
		}
		changes = append(changes, *c)
	}
	return changes
}

// targetAfter returns the ACLs that the target has after the changes with a status.
func (r *aclRound) targetAfter(status Status) []admin.Binding {
	all := slices.Clone(r.in.target)
	deleted := map[admin.Binding]bool{}
	for _, c := range pointers(r.changes) {
		if c.Status == status && c.Action == Create {
			all = append(all, c.binding)
		} else if c.Status == status {
			deleted[c.binding] = true
		}
	}
	return slices.DeleteFunc(all, func(b admin.Binding) bool { return deleted[b] })
}

// origins returns aclInput.origins. A stored source topic counts only if the configuration maps it to the target topic.
// Otherwise a forged record could extend the ACLs of any source topic to that target topic.
func (now *snapshot) origins(targetName func(source string) string) map[string][]string {
	origins := make(map[string][]string, len(now.target.Topics))
	for name := range now.target.Topics {
		origins[name] = slices.Collect(maps.Keys(now.records[name].Sources))
		mapsElsewhere := func(source string) bool { return cmp.Or(targetName(source), name) != name }
		if slices.ContainsFunc(origins[name], mapsElsewhere) {
			origins[name] = nil
		}
	}
	for _, m := range now.topics {
		for _, t := range m.sources {
			origins[m.name] = append(origins[m.name], t.Source)
		}
	}
	return origins
}

// recordsWithSources returns the records of the mirrored topics, for a route whose config sync does not maintain them.
// Without its source topics, a topic that is no longer mirrored would look like a topic with other data.
func (now *snapshot) recordsWithSources() map[string]topicconfig.Record {
	records := make(map[string]topicconfig.Record, len(now.topics))
	for _, m := range now.topics {
		record := now.records[m.name]
		if len(record.Sources) == 0 && m.waiting == "" {
			record.Sources = m.copied
		}
		records[m.name] = record
	}
	return records
}

// targetPrefixes returns aclInput.prefixes. It omits a prefix if the rename does not keep prefixes, or if later copies of
// other source topics could get that prefix. It also omits a prefix under which the mirror may not describe every topic,
// because such a prefix could match topics that the mirror cannot see. A broker denies a Metadata request for such a name
// even if the topic does not exist.
func (s *Syncer) targetPrefixes(ctx context.Context, source []admin.Binding) (map[string]string, error) {
	const probe = "causeway-prefix-probe"
	probes := map[string]string{}
	for _, b := range source {
		if prefix, isPattern := b.Prefix(); isPattern && b.Resource == kmsg.ACLResourceTypeTopic {
			name := s.deps.TargetName(prefix + probe)
			ambiguous := s.deps.Ambiguous != nil && s.deps.Ambiguous(prefix+probe)
			if strings.HasSuffix(name, probe) && name != probe && !ambiguous {
				probes[prefix] = name
			}
		}
	}
	prefixes := map[string]string{}
	if len(probes) == 0 {
		return prefixes, nil
	}
	meta, err := s.deps.Target.Control.Metadata(ctx, slices.Compact(slices.Sorted(maps.Values(probes)))...)
	if err != nil {
		return nil, err
	}
	for prefix, name := range probes {
		if errclass.Of(meta.Topics[name].Err) != errclass.Authorization {
			prefixes[prefix] = strings.TrimSuffix(name, probe)
		}
	}
	return prefixes, nil
}

func (r *aclRound) plan() []Change { return r.changes }

// apply returns the first error, but runs all steps. A round plans from the source itself, and the next round repeats
// the writes. A failed write must therefore not delay a revocation, or leave WRITE on a topic that is mirrored again.
// A new ACL is still not created without its record (see create).
func (r *aclRound) apply(ctx context.Context) error {
	var recordsErr error
	if !r.cfg.Configs.Enabled {
		recordsErr = r.storeRecords(ctx, r.now, r.now.recordsWithSources())
	}
	sourceErr := r.storeSource(ctx)

	notReleased := func(m *mirrored) bool { return !r.in.released[m.name] }
	mirroredAgain := slices.DeleteFunc(slices.Clone(r.now.topics), notReleased)
	releasesErr := r.storeReleases(ctx, mirroredAgain, nil)

	applyErr := r.applyChanges(ctx)
	r.recordRecreated()
	return cmp.Or(recordsErr, sourceErr, releasesErr, applyErr)
}

// applyChanges changes the ACLs in an order in which no principal has more access than it has before or afterwards, and
// in which an ACL is replaced without an interruption. After a failure, the changes that depend on it wait for the
// next round.
//
// CreateAcls and DeleteAcls are not atomic: each ACL has its own result, and takes effect on its own. If an ALLOW for
// all principals came before the DENY for one of them, that principal would have access in between.
func (r *aclRound) applyChanges(ctx context.Context) (err error) {
	for _, step := range []struct {
		action Action
		deny   bool
	}{{Create, true}, {Create, false}, {Delete, false}, {Delete, true}} {
		var due []*Change
		for _, c := range pointers(r.changes) {
			if c.Status == Pending && c.Action == step.action && c.binding.Deny == step.deny {
				due = append(due, c)
			}
		}

		send := r.delete
		if step.action == Create {
			send = r.create
		}
		stepErr := send(ctx, slices.DeleteFunc(slices.Clone(due), r.mustWait))
		err = cmp.Or(err, stepErr) // the later steps still run for the other principals

		for _, c := range due {
			if c.Status != Applied {
				r.unfinished = append(r.unfinished, c.binding)
			}
		}
	}
	return err
}

// mustWait reports whether a change depends on an unfinished one. A revocation waits only for the ACL that replaces it.
func (r *aclRound) mustWait(c *Change) bool {
	revokes := c.Action == Delete && !c.binding.Deny
	return slices.ContainsFunc(r.unfinished, func(b admin.Binding) bool {
		if revokes {
			return c.binding.Covers(b) || b.Covers(c.binding)
		}
		return samePrincipal(b.Principal, c.binding.Principal)
	})
}

func bindingsOf(changes []*Change) []admin.Binding {
	bindings := make([]admin.Binding, len(changes))
	for i, c := range changes {
		bindings[i] = c.binding
	}
	return bindings
}

// create records ACLs and then creates them, so that a crash cannot leave an ACL that the route would never delete. If
// the target rejects an ACL, its record is removed, so that the route does not claim an ACL that an operator creates
// instead.
func (r *aclRound) create(ctx context.Context, changes []*Change) (err error) {
	if err = r.setOwned(ctx, bindingsOf(changes), true); err != nil {
		return err
	}
	failed := r.deps.Target.Admin.CreateBindings(ctx, bindingsOf(changes))
	var rejected []admin.Binding
	for _, c := range changes {
		err = cmp.Or(err, c.finish(failed[c.binding]))
		if c.Status == Blocked {
			rejected = append(rejected, c.binding)
		}
	}

	if storeErr := r.setOwned(ctx, rejected, false); storeErr != nil {
		return storeErr
	}
	return err
}

// delete deletes ACLs and then removes their records.
func (r *aclRound) delete(ctx context.Context, changes []*Change) (err error) {
	failed := r.deps.Target.Admin.DeleteBindings(ctx, bindingsOf(changes))
	var deleted []admin.Binding
	for _, c := range changes {
		err = cmp.Or(err, c.finish(failed[c.binding]))
		if c.Status == Applied {
			deleted = append(deleted, c.binding)
		}
	}

	if storeErr := r.setOwned(ctx, deleted, false); storeErr != nil {
		return storeErr
	}
	return err
}
