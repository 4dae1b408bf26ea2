package inventory

import (
	"context"
	"errors"
	"slices"
	"sync"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/controller/metasync"
	"github.com/causeway-mirror/causeway/internal/kafka/admin"
	"github.com/causeway-mirror/causeway/internal/kafka/clients"
	"github.com/causeway-mirror/causeway/internal/kafka/wire"
)

// Access is what decides whether a cluster accepts a client. In the zero value, everything is unknown. It is never changed.
type Access struct {
	// Credentials holds the SCRAM credentials. It is nil if they are unknown.
	Credentials map[wire.Credential]bool

	known, noAuthorizer bool
	acls                map[pattern]map[string][]admin.Binding // by principal
	prefixLengths       []int
	// Brokers reveal neither super.users nor allow.everyone.if.no.acl.found. If the mirror can list the ACLs although no ACL
	// allows that, one of them applies to its principal, which is then unrestricted. If the cluster resource has an ACL, the
	// principal is a super user.
	unrestricted string
	superUser    bool
}

// pattern is the resource of an ACL. The wildcard is the empty prefix.
type pattern struct {
	kind     kmsg.ACLResourceType
	name     string
	prefixed bool
}

// NewAccess returns the access to a cluster with an authorizer. reader is the principal that has listed the ACLs.
func NewAccess(acls []admin.Binding, reader string) Access {
	access := Access{known: true, acls: map[pattern]map[string][]admin.Binding{}, unrestricted: reader}
	for _, acl := range acls {
		at := pattern{kind: acl.Resource, name: acl.Name}
		if prefix, isPattern := acl.Prefix(); isPattern {
			at = pattern{acl.Resource, prefix, true}
			access.prefixLengths = append(access.prefixLengths, len(prefix))
		}
		if access.acls[at] == nil {
			access.acls[at] = map[string][]admin.Binding{}
		}
		access.acls[at][acl.Principal] = append(access.acls[at][acl.Principal], acl)

		if acl.Resource == kmsg.ACLResourceTypeCluster {
			access.superUser = true
			describes := acl.Operation == kmsg.ACLOperationAll || implied(acl.Operation) == kmsg.ACLOperationDescribe
			if describes && (acl.Principal == reader || acl.Principal == admin.AnyPrincipal) {
				access.unrestricted = ""
			}
		}
	}
	slices.Sort(access.prefixLengths)
	access.prefixLengths = slices.Compact(access.prefixLengths)
	return access
}

// NoAuthorizer returns the access to a cluster that allows every request.
func NoAuthorizer() Access { return Access{known: true, noAuthorizer: true} }

// Known reports whether the ACLs have been read.
func (a Access) Known() bool { return a.known }

// Decision is the expected result of an authorization.
type Decision int

// The decisions. A super user is allowed despite NoACL and Denied.
const (
	Unread    Decision = iota // the ACLs are unknown
	Undecided                 // the result depends on the principal or on broker configs that are unknown
	Allowed
	NoACL
	Denied
)

// Authorize decides as Kafka's authorizer does, and returns the ACL that decides, if there is one. needed is a Read or Write
// operation on one resource. Its principal is empty if it is unknown.
func (a Access) Authorize(needed admin.Binding) (Decision, admin.Binding) {
	var allowing admin.Binding
	unrestricted := needed.Principal != "" && needed.Principal == a.unrestricted
	switch {
	case !a.known:
		return Unread, allowing
	case a.noAuthorizer, unrestricted && a.superUser:
		return Allowed, allowing
	case needed.Principal == "":
		return Undecided, allowing
	}

	acls, restricted := a.applying(needed)
	denial := needed
	denial.Deny = true
	// A client first needs Describe, for Metadata or FindCoordinator. Read and Write imply it, but do not override a DENY.
	lookupDenial := denial
	lookupDenial.Operation = kmsg.ACLOperationDescribe
	for _, acl := range acls {
		if acl.Includes(denial) || acl.Includes(lookupDenial) {
			return Denied, acl
		}
		if acl.Includes(needed) {
			allowing = acl
		}
	}
	switch {
	case allowing.Principal != "", unrestricted && !restricted:
		return Allowed, allowing
	case unrestricted:
		return Undecided, allowing
	}
	return NoACL, allowing
}

// applying returns the ACLs of a principal on a resource, and whether any principal has one. Its time does not grow with the
// number of ACLs, because clients choose how often a failover calls it.
func (a Access) applying(needed admin.Binding) (acls []admin.Binding, restricted bool) {
	add := func(name string, prefixed bool) {
		byPrincipal := a.acls[pattern{needed.Resource, name, prefixed}]
		restricted = restricted || len(byPrincipal) > 0
		acls = append(acls, byPrincipal[admin.AnyPrincipal]...)
		acls = append(acls, byPrincipal[needed.Principal]...)
	}
	for _, length := range a.prefixLengths {
		if length <= len(needed.Name) {
			add(needed.Name[:length], true)
		}
	}
	add(needed.Name, false)
	return acls, restricted
}

// AccessReader reads the Access of both clusters for a client switch. It is safe for concurrent use.
type AccessReader struct {
	deps Deps

	mu             sync.Mutex // guards the fields below
	source, target Access
	forecast       *metasync.Forecast // of the job's latest run; nil if that has failed
}

// remember keeps the results of a run that a failover could not read, or that would delay it.
func (r *AccessReader) remember(found *facts) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.forecast = nil
	if len(found.topics) == 0 || !found.aclsKnown() {
		return
	}
	r.forecast = new(found.failover)
	credentials := r.source.Credentials
	r.source = NewAccess(found.source.effectiveACLs(), found.principal)
	r.source.noAuthorizer = found.source.noAuthorizer
	r.source.Credentials = credentials
}

func (r *AccessReader) forget() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.source = Access{}
	r.target = Access{}
	r.forecast = nil
}

// Latest returns the result of the last Read. It does no I/O.
func (r *AccessReader) Latest() (source, target Access) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.source, r.target
}

// Read reads the target, and optionally the source. The ACLs of the target are those that it has after a cutover. A part that
// cannot be read becomes unknown, unless the caller has canceled ctx.
func (r *AccessReader) Read(ctx context.Context, withSource bool) {
	store := func(into *Access, access Access) {
		r.mu.Lock()
		defer r.mu.Unlock()
		if !errors.Is(ctx.Err(), context.Canceled) { // a dry run that a viewer aborts must not affect a running plan
			*into = access
		}
	}
	var reading sync.WaitGroup
	defer reading.Wait()
	if withSource {
		unchanged := func(context.Context) (metasync.Forecast, error) { return metasync.Forecast{}, nil }
		reading.Go(func() { store(&r.source, readAccess(ctx, r.deps.Source, unchanged)) })
	}
	store(&r.target, readAccess(ctx, r.deps.Target, r.afterCutover))
}

func (r *AccessReader) afterCutover(ctx context.Context) (metasync.Forecast, error) {
	r.mu.Lock()
	forecast := r.forecast
	r.mu.Unlock()
	if forecast != nil {
		return *forecast, nil
	}
	topics, _ := r.deps.Topics()
	if r.deps.AfterFailover == nil || len(topics) == 0 {
		return metasync.Forecast{}, nil
	}
	return r.deps.AfterFailover(ctx, topics)
}

func readAccess(ctx context.Context, from *clients.Set, changes func(context.Context) (metasync.Forecast, error)) (access Access) {
	listed, err := from.Admin.Bindings(ctx)
	ignoresSubnets := false
	if err == nil {
		ignoresSubnets, err = from.Admin.IgnoresSubnets(ctx, listed.All)
	}
	if errors.Is(err, admin.ErrNoAuthorizer) {
		access = NoAuthorizer()
	} else if err == nil {
		if forecast, err := changes(ctx); err == nil {
			reader := from.Config.Identity().Principal
			effective := admin.Effective(listed.All, ignoresSubnets)
			access = NewAccess(append(missing(effective, forecast.Deleted), forecast.Created...), reader)
			access.superUser = slices.ContainsFunc(listed.All, func(acl admin.Binding) bool { // only present ACLs prove that
				return acl.Resource == kmsg.ACLResourceTypeCluster
			})
		}
	}

	if credentials, err := from.Control.Credentials(ctx); err == nil {
		access.Credentials = map[wire.Credential]bool{}
		for _, credential := range credentials {
			access.Credentials[credential] = true
		}
	}
	return access
}
