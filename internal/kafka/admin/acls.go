package admin

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/IBM/sarama"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
	"github.com/causeway-mirror/causeway/internal/kafka/errclass"
)

// ErrNoAuthorizer means that a cluster does not support ACLs (SECURITY_DISABLED).
var ErrNoAuthorizer = errors.New("the cluster has no authorizer (SECURITY_DISABLED); set authorizer.class.name on its brokers")

func (b Binding) creation() *sarama.AclCreation {
	creation := &sarama.AclCreation{
		ResourceType:        sarama.AclResourceType(b.Resource),
		ResourceName:        b.Name,
		ResourcePatternType: sarama.AclPatternLiteral,
		Principal:           b.Principal,
		Host:                b.Host,
		Operation:           sarama.AclOperation(b.Operation),
		PermissionType:      sarama.AclPermissionAllow,
	}
	if b.Prefixed {
		creation.ResourcePatternType = sarama.AclPatternPrefixed
	}
	if b.Deny {
		creation.PermissionType = sarama.AclPermissionDeny
	}
	return creation
}

// Bindings are all ACLs of a cluster.
type Bindings struct {
	All []Binding
	// LiteralOnly is true for a broker before Kafka 2.0. Such a broker would store a prefixed ACL as a literal ACL.
	LiteralOnly bool
}

// Bindings lists all ACLs. It returns ErrNoAuthorizer if the cluster does not support ACLs.
func (c *Client) Bindings(ctx context.Context) (Bindings, error) {
	return do(ctx, c, "describe ACLs", func(s *session) (Bindings, error) {
		broker, err := s.client.Controller()
		if err != nil {
			return Bindings{}, err
		}
		request := &sarama.DescribeAclsRequest{
			Version:                   2,
			ResourceType:              sarama.AclResourceAny,
			ResourcePatternTypeFilter: sarama.AclPatternAny,
			Operation:                 sarama.AclOperationAny,
			PermissionType:            sarama.AclPermissionAny,
		}

		response, err := broker.DescribeAcls(request) // this lowers request.Version to the broker's version
		if err != nil {
			return Bindings{}, err
		}
		if err := c.aclError("Describe", response.Err, response.ErrMsg); err != nil {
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
func (c *Client) CreateBindings(ctx context.Context, bindings []Binding) map[Binding]error {
	send := func(broker *sarama.Broker, chunk []Binding) (errs []error, err error) {
		request := &sarama.CreateAclsRequest{Version: 1}
		for _, b := range chunk {
			request.AclCreations = append(request.AclCreations, b.creation())
		}
		response, err := broker.CreateAcls(request)
		if response == nil { // with a response, err only repeats the errors of single ACLs
			return nil, err
		}
		for _, r := range response.AclCreationResponses {
			errs = append(errs, c.aclError("Alter", r.Err, r.ErrMsg))
		}
		return errs, nil
	}
	return c.changeBindings(ctx, "create ACLs", bindings, send)
}

// DeleteBindings deletes exactly the given ACLs and returns the errors by ACL. A missing ACL is not an error.
func (c *Client) DeleteBindings(ctx context.Context, bindings []Binding) map[Binding]error {
	send := func(broker *sarama.Broker, chunk []Binding) (errs []error, err error) {
		request := &sarama.DeleteAclsRequest{Version: 2}
		for _, b := range chunk {
			creation := b.creation()
			request.Filters = append(request.Filters, &sarama.AclFilter{
				ResourceType:              creation.ResourceType,
				ResourceName:              &creation.ResourceName,
				ResourcePatternTypeFilter: creation.ResourcePatternType,
				Principal:                 &creation.Principal,
				Host:                      &creation.Host,
				Operation:                 creation.Operation,
				PermissionType:            creation.PermissionType,
			})
		}

		response, err := broker.DeleteAcls(request)
		if err != nil {
			return nil, err
		}
		for _, r := range response.FilterResponses {
			err := c.aclError("Alter", r.Err, r.ErrMsg)
			for _, match := range r.MatchingAcls {
				err = errors.Join(err, c.aclError("Alter", match.Err, match.ErrMsg))
			}
			errs = append(errs, err)
		}
		return errs, nil
	}
	return c.changeBindings(ctx, "delete ACLs", bindings, send)
}

// maxBindingsPerRequest keeps a request well below the 10,000 metadata records that a KRaft controller accepts.
const maxBindingsPerRequest = 500

// changeBindings calls send for each chunk of the ACLs. send returns one result for each ACL of the chunk.
func (c *Client) changeBindings(ctx context.Context, operation string, bindings []Binding,
	send func(*sarama.Broker, []Binding) ([]error, error),
) map[Binding]error {
	failed := map[Binding]error{}
	for chunk := range slices.Chunk(bindings, maxBindingsPerRequest) {
		errs, err := do(ctx, c, operation, func(s *session) ([]error, error) {
			broker, err := s.client.Controller()
			if err != nil {
				return nil, err
			}
			errs, err := send(broker, chunk)
			if err != nil {
				return nil, err
			}
			if len(errs) != len(chunk) {
				return nil, sarama.ErrIncompleteResponse
			}
			return errs, nil
		})

		for i, b := range chunk {
			if err != nil {
				failed[b] = err
			} else if errs[i] != nil {
				failed[b] = fmt.Errorf("%s on %s: %w", operation, c.cfg.Label(), withKafkaNames(errs[i]))
			}
		}
	}
	return failed
}

// aclError converts the error code of an ACL request that needs the given operation on the cluster resource.
func (c *Client) aclError(operation string, code sarama.KError, message *string) error {
	switch {
	case errors.Is(code, sarama.ErrNoError):
		return nil
	case errors.Is(code, sarama.ErrSecurityDisabled):
		return ErrNoAuthorizer
	case message == nil || errclass.Of(code) == errclass.Authorization:
		// The message of a denial differs for every request.
		return c.denied(cluster.ACLOnCluster(operation), code)
	}
	return fmt.Errorf("%w: %s", code, *message)
}
