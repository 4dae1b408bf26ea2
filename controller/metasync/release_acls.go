package metasync

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/internal/kafka/admin"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/offsets"
)

// This file releases the ACLs of promoted topics.
//
// While a topic is mirrored, ACL sync copies only its read access. A producer that reached the standby by mistake would
// otherwise write between the mirrored records. At a cutover, the applications need the access that they had on the
// source. Copying the source's current ACLs is not enough, for three reasons:
//
//  1. In a failover, the source is unreachable. Each round therefore stores the source's ACLs, and a Release plans
//     from those (source_acls.go).
//  2. A broker applies a prefixed ACL (KIP-290) to every topic with the prefix, including future topics. WRITE on the
//     prefix "orders" would also open orders-eu while that topic is still mirrored (prefixes.go).
//  3. Kafka does not record who has created an ACL. After a failback, the standby's own ACLs would look like those of
//     the applications, and would be copied to the old source (choice.own).
//
// A Release chooses the source ACLs that count (choice.go), plans with the same function as a round (planACLs), stores
// its decision, and then changes the target.

// releaseRound is the ACL part of a Release.
type releaseRound struct {
	*aclRound

	chosen *choice
	rows   map[string]release // by target topic
}

// planRelease plans the ACLs of a Release, and the Withheld ACLs of the sync plan. others are the topics that stay
// mirrored.
func (r *aclRound) planRelease(ctx context.Context, req *Request, others []Topic) *releaseRound {
	rows := map[string]release{}
	first := release{Cutover: req.Cutover, At: r.clock().UTC()}
	for _, m := range r.now.topics {
		rows[m.name] = r.known.releases[m.name]
		if req.Cutover == "" || rows[m.name].Cutover != req.Cutover {
			rows[m.name] = first
		}
	}

	for _, t := range others {
		r.in.origins[t.Target] = []string{t.Source}
		delete(r.in.released, t.Target)
	}

	chosen := r.choose()
	r.in.source = chosen.acls
	r.in.clients = chosen.clients
	r.in.grantsPrefix = chosen.grantsPrefix

	prefixed := chosen.prefixedACLs(ctx, req, others)
	for _, p := range prefixed {
		if p.obstacle == "" {
			r.in.wholePrefixes = append(r.in.wholePrefixes, p.Binding)
		}
	}
	r.changes = planACLs(r.in)
	r.changes = append(r.changes, narrowed(prefixed, admin.NewBindingIndex(r.targetAfter(Pending)))...)

	// An ACL that is created on the target after the first attempt belongs to the applications, so a stored Own stays.
	for name, row := range rows {
		if row.Own == nil && !r.in.reverse {
			row.Own = chosen.own(name)
			rows[name] = row
		}
	}
	return &releaseRound{aclRound: r, chosen: chosen, rows: rows}
}

// apply stores the release, and then changes the ACLs.
//
// Applications start to write as soon as the broker has their ACLs, so the decision must be durable by then. Without
// the stored ACLs of the source, a retry that cannot reach the source would plan from older ones.
// Without release.Own, a failback would copy the standby's own ACLs to a cluster that has never granted that access.
//
// That applies only while the store is unavailable, because the cutover then retries without a limit. Any other error,
// such as a full table, may be permanent, and a failover must not end without writers. The ACLs are then changed, and
// the error is still returned.
func (r *releaseRound) apply(ctx context.Context) error {
	sourceErr := r.storeSource(ctx)
	if errors.Is(sourceErr, offsets.ErrUnavailable) {
		return sourceErr
	}

	promoted := slices.DeleteFunc(slices.Clone(r.now.topics), func(m *mirrored) bool { return !m.promoted() })
	releasesErr := r.storeReleases(ctx, promoted, r.rows)
	if errors.Is(releasesErr, offsets.ErrUnavailable) {
		return releasesErr
	}

	applyErr := r.applyOnce(ctx)
	return errors.Join(sourceErr, releasesErr, applyErr)
}

// applyOnce changes the ACLs, unless an earlier attempt of the cutover has made all of its changes.
//
// A cutover repeats a Release after an error or a change of leader. After an incomplete attempt, the source's current
// ACLs count, so that a retry does not grant access that has been revoked. After a complete attempt, applications may
// be using the target, and the operator may have removed their ACLs from the source.
func (r *releaseRound) applyOnce(ctx context.Context) error {
	table := appliedTable(r.deps.Store)
	topics := slices.Collect(maps.Keys(r.rows))
	applied, readErr := table.Get(ctx, topics)
	if errors.Is(readErr, offsets.ErrUnavailable) {
		return fmt.Errorf("read which releases are complete: %w", readErr)
	}
	isOpen := func(topic string) bool {
		cutover := applied[topic].Cutover
		return cutover == "" || cutover != r.rows[topic].Cutover
	}
	if !slices.ContainsFunc(topics, isOpen) {
		return nil
	}

	if err := r.applyChanges(ctx); err != nil || len(r.unfinished) > 0 {
		return err
	}
	err := table.Update(ctx, topics, func(topic string, _ appliedRelease, _ bool) (appliedRelease, bool) {
		return appliedRelease{Cutover: r.rows[topic].Cutover}, true
	})
	if err != nil {
		return fmt.Errorf("store that the release is complete: %w", err)
	}
	return nil
}

// warnings returns the warnings about the principals that have access afterwards.
func (r *releaseRound) warnings(dryRun bool) []status.Condition {
	done := Applied
	if dryRun {
		done = Pending
	}
	// A shared standby has only literal copies of a wildcard on groups, so the original is no extra access.
	original := func(b admin.Binding) bool {
		return r.in.reverse && b.Resource == kmsg.ACLResourceTypeGroup && b.Name == "*" && !b.Deny
	}
	after := admin.NewBindingIndex(slices.DeleteFunc(r.targetAfter(done), original))
	source := admin.NewBindingIndex(r.chosen.acls)
	var found []status.Condition
	compare := func(kind kmsg.ACLResourceType, sourceName, targetName string, op kmsg.ACLOperation) {
		before := allowed(source.On(kind, sourceName), op, "")
		extra := allowed(slices.DeleteFunc(after.On(kind, targetName), isAdmin), op, r.in.principal).without(before)
		extra = slices.DeleteFunc(extra, func(principal string) bool { return !r.chosen.clients.overlaps(principal) })
		if len(extra) > 0 && !before[admin.AnyPrincipal] {
			found = append(found,
				status.ExtraAccess.Of(scopeOf(kind), sourceName, describeAccess(op, resource{kind, targetName}, extra)))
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
	return fmt.Sprintf("%s on %s %s for %s", op, strings.ToLower(what.kind.String()), what.name,
		strings.Join(principals, ", "))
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
