package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/IBM/sarama"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// ErrNoAuthorizer means that a cluster does not support ACLs (SECURITY_DISABLED).
var ErrNoAuthorizer = errors.New("the cluster has no authorizer (SECURITY_DISABLED); set authorizer.class.name on its brokers")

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
	return fmt.Sprintf("%s %s %s on %s %s%s from host %s", permission, b.Principal, b.Operation, b.Resource, pattern, b.Name, b.Host)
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
	return b.Deny == other.Deny && (b.Principal == other.Principal || b.Principal == AnyPrincipal) &&
		(b.Host == other.Host || b.Host == AnyHost) && (b.Operation == other.Operation || b.Operation == kmsg.ACLOperationAll)
}

// Index finds the ACLs of a resource without a scan of all literal ACLs.
type Index map[indexKey][]Binding

// indexKey has an empty name for the prefixed and wildcard ACLs.
type indexKey struct {
	kind kmsg.ACLResourceType
	name string
}

// NewIndex returns an index of the given ACLs.
func NewIndex(acls []Binding) Index {
	index := Index{}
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
func (x Index) On(kind kmsg.ACLResourceType, name string) []Binding {
	all := slices.Clone(x[indexKey{kind, name}])
	for _, b := range x[indexKey{kind, ""}] {
		if b.Matches(name) {
			all = append(all, b)
		}
	}
	return all
}

// Covers reports whether one ACL of the index has the whole effect of b.
func (x Index) Covers(b Binding) bool {
	return slices.ContainsFunc(x.On(b.Resource, b.Name), func(have Binding) bool { return have.Covers(b) })
}

// Covers reports whether the ACL has the whole effect of another one, on all resources of the other one.
func (b Binding) Covers(other Binding) bool {
	_, isPattern := b.Prefix()
	_, needsPattern := other.Prefix()
	return b.Resource == other.Resource && b.Matches(other.Name) && b.Includes(other) && (isPattern || !needsPattern)
}

func (b Binding) creation() *sarama.AclCreation {
	c := &sarama.AclCreation{
		Resource: sarama.Resource{
			ResourceType:        sarama.AclResourceType(b.Resource),
			ResourceName:        b.Name,
			ResourcePatternType: sarama.AclPatternLiteral,
		},
		Acl: sarama.Acl{
			Principal:      b.Principal,
			Host:           b.Host,
			Operation:      sarama.AclOperation(b.Operation),
			PermissionType: sarama.AclPermissionAllow,
		},
	}
	if b.Prefixed {
		c.ResourcePatternType = sarama.AclPatternPrefixed
	}
	if b.Deny {
		c.PermissionType = sarama.AclPermissionDeny
	}
	return c
}

// Bindings are all ACLs of a cluster.
type Bindings struct {
	All []Binding
	// LiteralOnly is true for a broker before Kafka 2.0. Such a broker would store a prefixed ACL as a literal ACL.
	LiteralOnly bool
}

// Bindings lists all ACLs. It returns ErrNoAuthorizer if the cluster does not support ACLs.
func (a *Admin) Bindings(ctx context.Context) (Bindings, error) {
	return do(ctx, a, "describe ACLs", func(s *session) (Bindings, error) {
		broker, err := s.client.Controller()
		if err != nil {
			return Bindings{}, err
		}
		request := &sarama.DescribeAclsRequest{
			Version: 2,
			AclFilter: sarama.AclFilter{
				ResourceType:              sarama.AclResourceAny,
				ResourcePatternTypeFilter: sarama.AclPatternAny,
				Operation:                 sarama.AclOperationAny,
				PermissionType:            sarama.AclPermissionAny,
			},
		}
		response, err := broker.DescribeAcls(request) // this lowers request.Version to the broker's version
		if err != nil {
			return Bindings{}, err
		}
		if err := a.aclError("Describe", response.Err, response.ErrMsg); err != nil {
			return Bindings{}, err
		}
		found := Bindings{LiteralOnly: request.Version == 0}
		for _, r := range response.ResourceAcls {
			for _, acl := range r.Acls {
				found.All = append(found.All, Binding{
					Resource:  kmsg.ACLResourceType(r.ResourceType),
					Name:      r.ResourceName,
					Prefixed:  r.ResourcePatternType == sarama.AclPatternPrefixed,
					Principal: acl.Principal,
					Host:      acl.Host,
					Operation: kmsg.ACLOperation(acl.Operation),
					Deny:      acl.PermissionType != sarama.AclPermissionAllow,
				})
			}
		}
		return found, nil
	})
}

// CreateBindings creates ACLs and returns the errors by ACL. An ACL that exists already is not an error.
func (a *Admin) CreateBindings(ctx context.Context, bindings []Binding) map[Binding]error {
	return a.changeBindings(ctx, "create ACLs", bindings, func(broker *sarama.Broker, chunk []Binding) (errs []error, err error) {
		request := &sarama.CreateAclsRequest{Version: 1}
		for _, b := range chunk {
			request.AclCreations = append(request.AclCreations, b.creation())
		}
		response, err := broker.CreateAcls(request)
		if response == nil { // with a response, err only repeats the errors of single ACLs
			return nil, err
		}
		for _, r := range response.AclCreationResponses {
			errs = append(errs, a.aclError("Alter", r.Err, r.ErrMsg))
		}
		return errs, nil
	})
}

// DeleteBindings deletes exactly the given ACLs and returns the errors by ACL. A missing ACL is not an error.
func (a *Admin) DeleteBindings(ctx context.Context, bindings []Binding) map[Binding]error {
	return a.changeBindings(ctx, "delete ACLs", bindings, func(broker *sarama.Broker, chunk []Binding) (errs []error, err error) {
		request := &sarama.DeleteAclsRequest{Version: 2}
		for _, b := range chunk {
			c := b.creation()
			request.Filters = append(request.Filters, &sarama.AclFilter{
				ResourceType:              c.ResourceType,
				ResourceName:              &c.ResourceName,
				ResourcePatternTypeFilter: c.ResourcePatternType,
				Principal:                 &c.Principal,
				Host:                      &c.Host,
				Operation:                 c.Operation,
				PermissionType:            c.PermissionType,
			})
		}
		response, err := broker.DeleteAcls(request)
		if err != nil {
			return nil, err
		}
		for _, r := range response.FilterResponses {
			err := a.aclError("Alter", r.Err, r.ErrMsg)
			for _, match := range r.MatchingAcls {
				err = errors.Join(err, a.aclError("Alter", match.Err, match.ErrMsg))
			}
			errs = append(errs, err)
		}
		return errs, nil
	})
}

// maxBindingsPerRequest keeps a request well below the 10,000 metadata records that a KRaft controller accepts.
const maxBindingsPerRequest = 500

// changeBindings calls send for each chunk of the ACLs. send returns one result for each ACL of the chunk.
func (a *Admin) changeBindings(ctx context.Context, operation string, bindings []Binding,
	send func(*sarama.Broker, []Binding) ([]error, error),
) map[Binding]error {
	failed := map[Binding]error{}
	for chunk := range slices.Chunk(bindings, maxBindingsPerRequest) {
		errs, err := do(ctx, a, operation, func(s *session) ([]error, error) {
			broker, err := s.client.Controller()
			if err != nil {
				return nil, err
			}
			errs, err := send(broker, chunk)
			if err == nil && len(errs) != len(chunk) {
				err = sarama.ErrIncompleteResponse
			}
			return errs, err
		})
		for i, b := range chunk {
			if err != nil {
				failed[b] = err
			} else if errs[i] != nil {
				failed[b] = fmt.Errorf("%s on %s: %w", operation, a.cfg.Label(), withKafkaNames(errs[i]))
			}
		}
	}
	return failed
}

// aclError converts the error code of an ACL request that needs the given operation on the cluster resource.
func (a *Admin) aclError(operation string, code sarama.KError, message *string) error {
	switch {
	case errors.Is(code, sarama.ErrNoError):
		return nil
	case errors.Is(code, sarama.ErrSecurityDisabled):
		return ErrNoAuthorizer
	case message == nil || Classify(code) == Authorization: // the message of a denial differs for every request
		return a.denied(ACLOnCluster(operation), code)
	}
	return fmt.Errorf("%w: %s", code, *message)
}
