package groups

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/errgroup"

	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
	"github.com/causeway-mirror/causeway/internal/kafka/errclass"
	"github.com/causeway-mirror/causeway/internal/kafka/wire"
)

// Listing holds the groups of a cluster. Brokers silently omit the groups that the principal may not describe.
type Listing struct {
	ClusterID string
	Groups    map[string]Listed
	// Err is set if groups may be missing, because a broker has failed, or a coordinator is missing or moving. A caller
	// must then not conclude that a group does not exist, or has no members.
	Err error
}

// ElectionProtocol is the protocol type of the group in which the processes of a deployment elect their leader.
const ElectionProtocol = "causeway"

// Listed describes a group.
type Listed struct {
	ProtocolType string
	State        string // empty before Kafka 2.6 (KIP-518)
	Type         string // such as classic or consumer (KIP-848); empty before Kafka 3.8
}

// Consumes reports whether the group commits consumer offsets. That excludes the groups of Kafka Connect workers and
// share groups. A group without a protocol type belongs to consumers that assign partitions manually.
func (l Listed) Consumes() bool {
	return l.ProtocolType == "" || l.ProtocolType == "consumer" || l.ProtocolType == "streams"
}

// Shares reports whether the group is a share group (KIP-932).
func (l Listed) Shares() bool { return l.ProtocolType == "share" }

// Active reports whether the group is known to have members.
func (l Listed) Active() bool { return l.State != "" && l.State != "Empty" && l.State != "Dead" }

// List lists the groups of every broker, and remembers their coordinators for Describe, Fetch and Commit. It returns an
// error if no broker responds.
func (c *Client) List(ctx context.Context) (Listing, error) {
	listing, err := c.list(ctx, c.coordinators)
	c.mu.Lock()
	defer c.mu.Unlock()
	// Short-lived groups would otherwise stay in the cache for ever. It also has groups that are fetched but do not
	// exist.
	if err == nil && len(c.coordinators) > 3*len(listing.Groups) {
		maps.DeleteFunc(c.coordinators, func(group string, _ int32) bool {
			_, listed := listing.Groups[group]
			return !listed
		})
	}
	return listing, err
}

// Groups returns the sorted names of the groups that start with prefix. If the listing stays incomplete, it returns the
// names that it has found together with Listing.Err. Brokers silently omit groups that the principal may not describe. If
// the list is empty, Groups therefore checks the ACL and returns an authorization error if it is missing.
func (c *Client) Groups(ctx context.Context, prefix string) ([]string, error) {
	var listing Listing
	err := awaitCoordinator(ctx, func() (err error) {
		listing, err = c.list(ctx, map[string]int32{})
		return cmp.Or(err, listing.Err)
	})
	maps.DeleteFunc(listing.Groups, func(name string, _ Listed) bool { return !strings.HasPrefix(name, prefix) })
	if err != nil || len(listing.Groups) > 0 {
		return slices.Sorted(maps.Keys(listing.Groups)), err
	}

	// Any broker can respond and the group need not exist, because brokers check ACLs first.
	err = describeClassic(ctx, anyBroker{c.wire}, []string{prefix})[prefix].err
	if errors.Is(err, kerr.GroupAuthorizationFailed) {
		return nil, c.wire.Denied(cluster.GroupACL("Describe", prefix+"*"), kerr.GroupAuthorizationFailed)
	}
	if _, fromBroker := errors.AsType[*kerr.Error](err); fromBroker {
		return nil, nil
	}
	return nil, err
}

// list adds each group's broker to coordinators, with c.mu held.
func (c *Client) list(ctx context.Context, coordinators map[string]int32) (Listing, error) {
	out := Listing{Groups: map[string]Listed{}}
	responded := false
	out.ClusterID, out.Err = c.askCoordinators(ctx, groupCoordinators(), func(broker int32, conn *wire.Conn) error {
		resp, err := call[*kmsg.ListGroupsResponse](ctx, conn, kmsg.NewPtrListGroupsRequest())
		if err != nil {
			return err
		}
		if err = kerr.ErrorForCode(resp.ErrorCode); err != nil {
			return fmt.Errorf("%s, broker %d: list groups: %w",
				c.wire.Label(), broker, c.wire.Denied(cluster.ACLOnCluster("Describe"), err))
		}

		c.mu.Lock()
		defer c.mu.Unlock()
		c.responsive = broker
		responded = true
		for _, g := range resp.Groups {
			out.Groups[g.Group] = Listed{ProtocolType: g.ProtocolType, State: g.GroupState, Type: g.GroupType}
			coordinators[g.Group] = broker
		}
		return nil
	})
	if !responded {
		return Listing{}, out.Err
	}
	return out, nil
}

// maxInFlight limits the pipelined requests on one connection.
const maxInFlight = 64

// locate returns the groups of each coordinator. It calls failed, concurrently, for a group without a coordinator.
// coordinatorOf explains operation.
func (c *Client) locate(
	ctx context.Context, operation string, names []string, failed func(group string, err error),
) map[int32][]string {
	byBroker := map[int32][]string{}
	var unknown []string
	c.mu.Lock()
	for _, name := range names {
		if broker, known := c.coordinators[name]; known {
			byBroker[broker] = append(byBroker[broker], name)
		} else {
			unknown = append(unknown, name)
		}
	}
	c.mu.Unlock()

	// If no broker responds to one lookup, the remaining lookups fail at once instead of timing out one after another.
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	var lookups errgroup.Group
	lookups.SetLimit(maxInFlight)
	for _, name := range unknown {
		lookups.Go(func() error {
			broker, err := c.coordinatorOf(ctx, operation, name)
			if err != nil {
				if _, fromBroker := errors.AsType[*kerr.Error](err); !fromBroker {
					cancel(err)
					err = context.Cause(ctx)
				}
				failed(name, err)
				return nil
			}
			c.mu.Lock()
			defer c.mu.Unlock()
			c.coordinators[name] = broker
			byBroker[broker] = append(byBroker[broker], name)
			return nil
		})
	}
	_ = lookups.Wait() // the lookups report their own errors
	return byBroker
}

// coordinatorOf sends a FindCoordinator request, which needs Describe on the group. If that is denied, the error names
// operation, the ACL of the request that follows. Read and Delete imply Describe, so one grant allows both requests.
func (c *Client) coordinatorOf(ctx context.Context, operation, group string) (int32, error) {
	broker, err := c.findCoordinator(ctx, 0, group)
	return broker, c.groupError(operation, group, err)
}

// CreateCoordinators makes the cluster create the topics of its group coordinators and its transaction coordinators,
// and returns an error until they are available. It skips an empty name. It ignores other errors, because a client
// chooses the names: a broker may reject one, or the principal may not describe it.
func (c *Client) CreateCoordinators(ctx context.Context, group, transactionalID string) error {
	for keyType, key := range []string{group, transactionalID} {
		if key == "" {
			continue
		}
		_, err := c.findCoordinator(ctx, int8(keyType), key)
		if kerr.IsRetriable(err) {
			return fmt.Errorf("%s: find the coordinator of %s: %w", c.wire.Label(), key, err)
		}
	}
	return nil
}

func (c *Client) findCoordinator(ctx context.Context, keyType int8, key string) (int32, error) {
	req := kmsg.NewPtrFindCoordinatorRequest()
	req.CoordinatorType = keyType
	req.CoordinatorKey = key
	req.CoordinatorKeys = []string{key} // version 4 has only the list (KIP-699)
	resp, err := call[*kmsg.FindCoordinatorResponse](ctx, anyBroker{c.wire}, req)
	if err != nil {
		return 0, err
	}
	if len(resp.Coordinators) > 0 {
		resp.NodeID = resp.Coordinators[0].NodeID
		resp.ErrorCode = resp.Coordinators[0].ErrorCode
	}
	return resp.NodeID, kerr.ErrorForCode(resp.ErrorCode)
}

// groupError adds the cluster, and the missing ACL if there is one, to the error of a request for a group. It also
// forgets the group's coordinator, which may have moved. It returns nil for nil.
func (c *Client) groupError(operation, group string, err error) error {
	if err == nil {
		return nil
	}
	c.mu.Lock()
	delete(c.coordinators, group)
	c.mu.Unlock()
	if _, fromBroker := errors.AsType[*kerr.Error](err); !fromBroker {
		return err // a connection error names the cluster and the broker
	}
	if errclass.Of(err) == errclass.Authorization {
		return c.wire.Denied(cluster.GroupACL(operation, group), err)
	}
	return fmt.Errorf("%s: %w", c.wire.Label(), cluster.ExplainGroupError(err))
}
