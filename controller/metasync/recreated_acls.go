package metasync

import (
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/human"
	"github.com/causeway-mirror/causeway/internal/kafka/admin"
	"github.com/causeway-mirror/causeway/internal/status"
)

// This file detects a tool that keeps deleting the route's ACLs on the target. Strimzi's User Operator, for example, deletes
// every two minutes the ACLs that no KafkaUser declares. Each round creates them again, so the standby looks complete. After
// a cutover no round follows, and the applications lose their access.

const (
	// minDeletionGap is the time within which two recreations count as one. A broker may not list an ACL that the
	// controller has just created, and a CreateAcls request that has timed out is repeated.
	minDeletionGap = 10 * time.Second
	// deletionWindow is the longest time between two deletions that count as repeated. The condition ends after that time
	// without a deletion.
	deletionWindow = 10 * time.Minute
)

// recreatedACLs remembers the ACLs that the route had to create again. It is not stored, because a new leader sees the same
// deletions within minutes. The zero value is ready for use, and it is safe for concurrent use.
type recreatedACLs struct {
	mu   sync.Mutex
	acls map[admin.Binding]*recreatedACL
}

type recreatedACL struct {
	last   time.Time // when the ACL was last created again
	since  time.Time // when the deletions began to repeat; zero if they do not
	topics []string  // the source topics that the ACL concerns; nil for a client ACL
}

// record takes the ACLs that a round has created again, with their source topics. It returns those whose deletions have
// just begun to repeat. Only a round ends a condition, so a failover still reports it after a long outage of the source.
func (r *recreatedACLs) record(now time.Time, recreated map[admin.Binding][]string) (repeated []admin.Binding) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.acls == nil {
		r.acls = map[admin.Binding]*recreatedACL{}
	}
	maps.DeleteFunc(r.acls, func(_ admin.Binding, acl *recreatedACL) bool { return now.Sub(acl.last) > deletionWindow })

	for b, topics := range recreated {
		acl := r.acls[b]
		if acl == nil {
			r.acls[b] = &recreatedACL{last: now, topics: topics}
			continue
		}
		if now.Sub(acl.last) < minDeletionGap {
			continue
		}
		acl.last = now
		if acl.since.IsZero() {
			acl.since = now
			repeated = append(repeated, b)
		}
	}
	return repeated
}

// withoutRepeated omits the recreations that a condition reports already, so that they do not fill the list of events.
func (r *recreatedACLs) withoutRepeated(changes []Change) []Change {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.acls) == 0 {
		return changes
	}
	return slices.DeleteFunc(slices.Clone(changes), func(c Change) bool {
		acl := r.acls[c.binding]
		return acl != nil && !acl.since.IsZero() && c.Action == Create && c.Status == Applied
	})
}

// conditions returns one condition for each ACL that keeps being deleted. No client needs the direction tag.
func (r *recreatedACLs) conditions() (all []status.Condition) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for b, acl := range r.acls {
		if !acl.since.IsZero() && !isDirectionTag(b) {
			all = append(all, status.ACLDeletedRepeatedly.Of(status.ScopeResource, b.String(), "").From(acl.since).For(acl.topics...))
		}
	}
	slices.SortFunc(all, func(a, b status.Condition) int { return strings.Compare(a.Subjects[0], b.Subjects[0]) })
	return all
}

// recordRecreated passes on the applied changes whose ACL the route had created before, and emits one event if deletions
// have begun to repeat.
func (r *aclRound) recordRecreated() {
	recreated := map[admin.Binding][]string{}
	for _, c := range pointers(r.changes) {
		if c.Action == Create && c.Status == Applied && r.in.owned[c.binding] {
			recreated[c.binding] = r.sourceTopicsOf(c.binding)
		}
	}
	repeated := r.recreated.record(r.clock(), recreated)
	if len(repeated) == 0 {
		return
	}

	first := slices.MinFunc(repeated, func(a, b admin.Binding) int { return strings.Compare(a.String(), b.String()) })
	r.deps.Events.Emit(events.Event{
		Type:     events.ACLSyncFailed,
		Severity: events.Warning,
		Message:  "another tool keeps deleting synced ACLs on the target",
		Reason:   human.AndMore(first.String(), len(repeated)-1),
	})
}

// sourceTopicsOf returns the source topics to whose copies an ACL of the target applies.
func (r *aclRound) sourceTopicsOf(b admin.Binding) (topics []string) {
	for _, m := range r.now.topics {
		if b.Resource == kmsg.ACLResourceTypeTopic && b.Matches(m.name) {
			for _, t := range m.sources {
				topics = append(topics, t.Source)
			}
		}
	}
	return topics
}
