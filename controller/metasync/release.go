package metasync

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
	"github.com/causeway-mirror/causeway/offsets"
)

// Release applies the changes that were Withheld from promoted topics, which Deps.Topics no longer lists. It returns the
// changes of these topics that are Blocked. Without the source, it creates the ACLs that the last round has stored, and
// changes no topic config. Release is idempotent.
func (s *Syncer) Release(ctx context.Context, topics []Topic, withSource bool) (blocked []Change, err error) {
	s.syncing.Lock()
	defer s.syncing.Unlock()
	promoted, targets := slices.Clone(topics), make([]string, len(topics))
	for i := range promoted {
		promoted[i].Promoted, targets[i] = true, promoted[i].Target
	}
	var changes []Change
	for _, kind := range []Kind{Configs, ACLs} {
		var some []Change
		var kindErr error
		if s.enabled(kind) && withSource {
			some, kindErr = s.syncKind(ctx, kind, promoted...)
		} else if s.enabled(kind) && kind == ACLs {
			some, kindErr = s.releaseStored(ctx, targets)
		}
		changes, err = append(changes, some...), errors.Join(err, kindErr)
	}
	return slices.DeleteFunc(changes, func(c Change) bool {
		return c.Status != Blocked && c.Status != Waiting || !slices.Contains(targets, cmp.Or(c.Topic, c.binding.Name))
	}), err
}

// withheldTable holds the ACLs that the promotion of each target topic would create, in the format of ownedKey.
func (s *Syncer) withheldTable() offsets.Table[[]string] {
	return offsets.Table[[]string]{Store: s.deps.Store, Name: "withheld-acls"}
}

// planRelease returns the rows of withheldTable. They include the DENY ACLs that are still missing, because an ALLOW
// must not be created without them.
func planRelease(in aclInput) map[string][]string {
	rows, topics := map[string][]string{}, in.topics
	in.topics = make([]*mirrored, len(topics))
	for i, m := range topics {
		promoted := *m
		promoted.sources = slices.Clone(m.sources)
		for j := range promoted.sources {
			promoted.sources[j].Promoted = true
		}
		in.topics[i], rows[m.name] = &promoted, nil
	}
	changes := planACLs(&in)
	for i := range changes {
		b := changes[i].binding
		if changes[i].Action != Create || changes[i].Status != Pending || b.Resource != kmsg.ACLResourceTypeTopic {
			continue
		}
		if _, isPattern := b.Prefix(); !isPattern {
			rows[b.Name] = append(rows[b.Name], ownedKey(b))
			continue
		}
		for _, m := range topics {
			if b.Deny && b.Matches(m.name) {
				rows[m.name] = append(rows[m.name], ownedKey(b))
			}
		}
	}
	return rows
}

// storeWithheld stores the ACLs that a failover needs, because the source's ACLs cannot be read then.
func (r *aclRound) storeWithheld(ctx context.Context) error {
	keys := make([]string, 0, len(r.withheld))
	for name := range r.withheld {
		keys = append(keys, name)
	}
	err := r.withheldTable().Update(ctx, keys, func(name string, _ []string, _ bool) ([]string, bool) {
		return r.withheld[name], len(r.withheld[name]) > 0
	})
	if err != nil {
		return fmt.Errorf("store the withheld ACLs: %w", err)
	}
	return nil
}

// Withheld returns the ACLs that a failover would create for the given target topics. It does not need the source.
func (s *Syncer) Withheld(ctx context.Context, targets []string) (all []cluster.Binding, err error) {
	if !s.cfg.ACLs {
		return nil, nil
	}
	rows, err := s.withheldTable().Get(ctx, targets)
	if err != nil {
		return nil, fmt.Errorf("read the withheld ACLs: %w", err)
	}
	found := map[string]cluster.Binding{}
	for target, keys := range rows {
		for _, key := range keys {
			b, err := parseKey(key)
			if err != nil {
				return nil, fmt.Errorf("read the withheld ACLs: %w", err)
			}
			// planRelease stores no other ACL. Without this check, a forged row could grant anything on the target.
			_, isPattern := b.Prefix()
			if b.Resource == kmsg.ACLResourceTypeTopic && b.Matches(target) && (!isPattern || b.Deny && b.Prefixed) {
				found[key] = b
			}
		}
	}
	for _, key := range slices.Sorted(maps.Keys(found)) {
		all = append(all, found[key])
	}
	return all, nil
}

func (s *Syncer) releaseStored(ctx context.Context, targets []string) ([]Change, error) {
	withheld, err := s.Withheld(ctx, targets)
	if err != nil {
		return nil, err
	}
	r := &aclRound{Syncer: s, failed: map[string]bool{}}
	for _, b := range withheld {
		r.changes = append(r.changes, Change{Kind: ACLs, Action: Create, Name: b.String(), Status: Pending, binding: b})
	}
	err = r.applyChanges(ctx)
	s.reportChanges(ACLs, r.changes, nil)
	return r.changes, err
}
