package admin

import (
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// The principal and the host of an ACL that applies to all principals or all hosts.
const (
	AnyPrincipal = "User:*"
	AnyHost      = "*"
)

// Binding is an ACL as a cluster stores it. The enumerations have the numbers of the Kafka protocol.
type Binding struct {
	Resource  kmsg.ACLResourceType
	Name      string // the literal name "*" matches every resource
	Prefixed  bool   // Name is a prefix (KIP-290)
	Principal string
	Host      string
	Operation kmsg.ACLOperation
	Deny      bool
}

// String returns text such as "ALLOW User:alice READ on TOPIC prefix orders from host *".
func (b Binding) String() string {
	permission := "ALLOW"
	pattern := ""
	if b.Deny {
		permission = "DENY"
	}
	if b.Prefixed {
		pattern = "prefix "
	}
	return fmt.Sprintf("%s %s %s on %s %s%s from host %s",
		permission, b.Principal, b.Operation, b.Resource, pattern, b.Name, b.Host)
}

// Prefix returns the prefix of a prefixed ACL, and "" for a wildcard ACL. It returns false for an ACL that names one
// resource.
func (b Binding) Prefix() (string, bool) {
	if !b.Prefixed {
		return "", b.Name == "*"
	}
	return b.Name, true
}

// Matches reports whether the ACL applies to the resource with the given name.
func (b Binding) Matches(name string) bool {
	if prefix, isPattern := b.Prefix(); isPattern {
		return strings.HasPrefix(name, prefix)
	}
	return b.Name == name
}

// Includes reports whether the ACL allows or denies at least as much as another one. It does not compare the resources.
func (b Binding) Includes(other Binding) bool {
	includesPrincipal := b.Principal == other.Principal || b.Principal == AnyPrincipal
	includesOperation := b.Operation == other.Operation || b.Operation == kmsg.ACLOperationAll
	return b.Deny == other.Deny && includesPrincipal && includesOperation && b.IncludesHost(other.Host)
}

// BindingIndex finds the ACLs of a resource without a scan of all literal ACLs.
type BindingIndex map[indexKey][]Binding

// indexKey has an empty name for the prefixed and wildcard ACLs.
type indexKey struct {
	kind kmsg.ACLResourceType
	name string
}

// NewBindingIndex returns an index of the given ACLs.
func NewBindingIndex(acls []Binding) BindingIndex {
	index := BindingIndex{}
	for _, b := range acls {
		key := indexKey{b.Resource, b.Name}
		if _, isPattern := b.Prefix(); isPattern {
			key.name = ""
		}
		index[key] = append(index[key], b)
	}
	return index
}

// On returns the ACLs that apply to a resource, in a new slice.
func (x BindingIndex) On(kind kmsg.ACLResourceType, name string) []Binding {
	all := slices.Clone(x[indexKey{kind, name}])
	for _, b := range x[indexKey{kind, ""}] {
		if b.Matches(name) {
			all = append(all, b)
		}
	}
	return all
}

// Covers reports whether one ACL of the index has the whole effect of b.
func (x BindingIndex) Covers(b Binding) bool {
	return slices.ContainsFunc(x.On(b.Resource, b.Name), func(have Binding) bool { return have.Covers(b) })
}

// Covers reports whether the ACL has the whole effect of another one, on all resources of the other one.
func (b Binding) Covers(other Binding) bool {
	_, isPattern := b.Prefix()
	_, needsPattern := other.Prefix()
	return b.Resource == other.Resource && b.Matches(other.Name) && b.Includes(other) && (isPattern || !needsPattern)
}
