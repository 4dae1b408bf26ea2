package metasync

import (
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/internal/kafka/admin"
)

// This file finds the principals to which a set of ACLs gives access.

// resource is one topic, group, transactional ID or cluster.
type resource struct {
	kind kmsg.ACLResourceType
	name string
}

// writes and reads are the operations of producers and consumers.
const (
	writes = kmsg.ACLOperationWrite
	reads  = kmsg.ACLOperationRead
)

// concerns reports whether an ACL allows or prevents an operation. Clients need Describe for every operation.
func concerns(b admin.Binding, op kmsg.ACLOperation) bool {
	return b.Operation == op || b.Operation == kmsg.ACLOperationAll || b.Deny && b.Operation == kmsg.ACLOperationDescribe
}

// isAdmin reports whether an ACL allows everything on all resources of its type. It says nothing about who uses a
// resource.
func isAdmin(b admin.Binding) bool {
	return !b.Deny && b.Name == "*" && !b.Prefixed && b.Operation == kmsg.ACLOperationAll
}

// allowed returns the principals that the ACLs of one resource allow an operation from some host, except for the mirror's
// own principal. It considers the principals that the ACLs name, and the given others.
func allowed(acls []admin.Binding, op kmsg.ACLOperation, mirror string, others ...string) principals {
	byPrincipal := map[string][]admin.Binding{}
	found := principals{}
	for _, principal := range others {
		byPrincipal[principal] = nil
	}
	for _, b := range acls {
		if concerns(b, op) {
			byPrincipal[b.Principal] = append(byPrincipal[b.Principal], b)
		}
	}
	delete(byPrincipal, mirror)
	for principal, own := range byPrincipal {
		all := slices.Concat(own, byPrincipal[admin.AnyPrincipal])
		for _, allow := range all {
			overrides := func(d admin.Binding) bool { return d.Deny && d.IncludesHost(allow.Host) }
			if !allow.Deny && !slices.ContainsFunc(all, overrides) {
				found[principal] = true
			}
		}
	}
	return found
}

// without returns the principals of the set that the other set lacks, sorted.
func (set principals) without(other principals) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(set)), func(principal string) bool { return other[principal] })
}
