package metasync

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/internal/kafka/admin"
)

// This file finds the access that would outlive a revocation on the source.
//
// For example, a topic has moved from A to B, and an operator revokes a principal's access on B. A still has the original
// ACL. The route has not created that ACL, so it must not delete it, and the move back to A would restore the access.

// OwnerGrant is access to a mirrored topic that the source gives or has given, and that the target gives with an ACL that
// the route has not created. If the source no longer gives the access, the revocation has not reached the target.
type OwnerGrant struct {
	Topic Topic
	ACL   admin.Binding // as the target has it
	// Access is a literal ACL on the source topic.
	Access admin.Binding

	original admin.Binding // the ACL of the source
}

// ownerGrants returns the grants that correspond to some ACLs of the source. For a topic that is mirrored back, every ACL
// of the target counts: the revocation may be older than the failback, and a newer ACL would also add access at the move back.
func (r *aclRound) ownerGrants(originals []admin.Binding) (grants []OwnerGrant) {
	source := admin.NewBindingIndex(originals)
	foreign := r.in.foreign()
	for _, m := range r.now.topics {
		for _, acl := range foreign.On(kmsg.ACLResourceTypeTopic, m.name) {
			if acl.Deny || acl.Principal == r.in.principal {
				continue
			}
			for _, t := range m.sources {
				given := source.On(kmsg.ACLResourceTypeTopic, t.Source)
				if _, returns := r.known.forward[t.Source]; returns {
					given = []admin.Binding{acl}
				}
				grants = append(grants, commonAccess(t, acl, given)...)
			}
		}
	}
	return grants
}

// commonAccess returns the access that an ALLOW of the target shares with each ACL of the source. It omits the operations
// that only describe a topic.
func commonAccess(t Topic, acl admin.Binding, source []admin.Binding) (grants []OwnerGrant) {
	for _, original := range source {
		access := original
		if original.Includes(acl) {
			access = acl
		}
		describes := readOnly(access.Operation) && access.Operation != reads
		if acl.Includes(access) && !describes {
			grants = append(grants, OwnerGrant{Topic: t, ACL: acl, Access: literalOn(access, t.Source), original: original})
		}
	}
	return grants
}
