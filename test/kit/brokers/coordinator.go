package brokers

import (
	"maps"
	"reflect"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// commitTimeout limits the wait of a coordinator for the ISR. It is the default of offsets.commit.timeout.ms.
const commitTimeout = 5 * time.Second

// handleAsCoordinator serves the requests about groups and transactions. It returns nil for all others, and for those that
// the backend can serve unchanged.
func (c *connection) handleAsCoordinator(request kmsg.Request) kmsg.Response {
	switch request := request.(type) {
	case *kmsg.FindCoordinatorRequest:
		return c.findCoordinator(request)
	case *kmsg.ListGroupsRequest:
		response := forward[*kmsg.ListGroupsResponse](c, request)
		response.Groups = listOwn(c, response.Groups, &response.ErrorCode, func(g kmsg.ListGroupsResponseGroup) string { return g.Group })
		return response
	case *kmsg.ListTransactionsRequest:
		response := forward[*kmsg.ListTransactionsResponse](c, request)
		id := func(t kmsg.ListTransactionsResponseTransactionState) string { return t.TransactionalID }
		response.TransactionStates = listOwn(c, response.TransactionStates, &response.ErrorCode, id)
		return response
	case *kmsg.DescribeGroupsRequest, *kmsg.ConsumerGroupDescribeRequest:
		return c.describe(request, "Groups", "Group")
	case *kmsg.DescribeTransactionsRequest:
		return c.describe(request, "TransactionStates", "TransactionalID")
	case *kmsg.OffsetFetchRequest:
		if request.Version >= 8 {
			return c.describe(request, "Groups", "Group")
		}
		return reject(request, c.checkCoordinator(request.Group))
	case *kmsg.DeleteGroupsRequest:
		return c.deleteGroups(request)
	case *kmsg.SyncGroupRequest:
		c.noteMember(request.Group, request.MemberID, request.InstanceID, request.Generation)
		return reject(request, c.checkCoordinatorWrite(request.Group))
	case *kmsg.JoinGroupRequest, *kmsg.HeartbeatRequest, *kmsg.LeaveGroupRequest, *kmsg.ConsumerGroupHeartbeatRequest:
		return reject(request, c.checkCoordinator(stringField(request, "Group")))
	case *kmsg.OffsetCommitRequest, *kmsg.OffsetDeleteRequest, *kmsg.TxnOffsetCommitRequest:
		return reject(request, c.checkCoordinatorWrite(stringField(request, "Group")))
	case *kmsg.AddPartitionsToTxnRequest, *kmsg.AddOffsetsToTxnRequest, *kmsg.EndTxnRequest:
		return reject(request, c.checkCoordinatorWrite(stringField(request, "TransactionalID")))
	case *kmsg.InitProducerIDRequest:
		if request.TransactionalID != nil {
			return reject(request, c.checkCoordinatorWrite(*request.TransactionalID))
		}
	}
	return nil
}

func stringField(message any, name string) string {
	return reflect.ValueOf(message).Elem().FieldByName(name).String()
}

func (c *connection) findCoordinator(request *kmsg.FindCoordinatorRequest) kmsg.Response {
	response := forward[*kmsg.FindCoordinatorResponse](c, request)
	v, _ := c.look()
	locate := func(key string) (broker int32, host string, port int32) {
		broker = max(v.coordinator(key), 0) // a request can outlast the last broker, but its response is not delivered
		host, port = c.hostAndPort(broker)
		return broker, host, port
	}
	if response.ErrorCode == 0 {
		response.NodeID, response.Host, response.Port = locate(request.CoordinatorKey)
	}
	for i := range response.Coordinators {
		if found := &response.Coordinators[i]; found.ErrorCode == 0 {
			found.NodeID, found.Host, found.Port = locate(found.Key)
		}
	}
	return response
}

func (c *connection) checkCoordinator(key string) int16 {
	v, _ := c.look()
	switch {
	case c.immune:
		return 0
	case v.coordinator(key) != c.broker:
		return kerr.NotCoordinator.Code
	case v.loading(key):
		return kerr.CoordinatorLoadInProgress.Code
	}
	return 0
}

// checkCoordinatorWrite checks a request that writes to __consumer_offsets or __transaction_state. Both have three replicas.
func (c *connection) checkCoordinatorWrite(key string) int16 {
	v := c.await(commitTimeout, func(v view) bool { return v.coordinator(key) != c.broker || !v.stalls(allBrokers) })
	if code := c.checkCoordinator(key); code != 0 {
		return code
	}
	if v.stalls(allBrokers) || len(v.registered(allBrokers)) < c.config.MinInsyncReplicas {
		return kerr.CoordinatorNotAvailable.Code
	}
	return 0
}

// reject returns a response with an error code for the request and for each of its partitions, or nil if the code is 0.
func reject(request kmsg.Request, code int16) kmsg.Response {
	if code == 0 {
		return nil
	}
	response := request.ResponseKind()
	if field := reflect.ValueOf(response).Elem().FieldByName("ErrorCode"); field.IsValid() {
		field.SetInt(int64(code))
	}
	if reflect.ValueOf(response).Elem().FieldByName("Topics").IsValid() {
		addRejections(response, removePartitions(request, func(partition) int16 { return code }))
	}
	return response
}

// listOwn removes the groups or transactions that this broker does not coordinate, or has not loaded.
func listOwn[T any](c *connection, all []T, errorCode *int16, key func(T) string) []T {
	v, _ := c.look()
	return slices.DeleteFunc(all, func(entry T) bool {
		if v.coordinator(key(entry)) != c.broker {
			return true
		}
		loading := v.loading(key(entry))
		if loading && time.Since(v.changedAt) >= LoadTime/2 {
			*errorCode = kerr.CoordinatorLoadInProgress.Code
		}
		return loading
	})
}

// describe serves a request that reads several groups or transactions. The arguments name the field with the results, and
// the field of a result that has its key.
func (c *connection) describe(request kmsg.Request, resultsField, keyField string) kmsg.Response {
	response := forward[kmsg.Response](c, request)
	results := reflect.ValueOf(response).Elem().FieldByName(resultsField)
	for i := range results.Len() {
		result := results.Index(i)
		key := result.FieldByName(keyField).String()
		if code := c.checkCoordinator(key); code != 0 {
			result.SetZero()
			result.FieldByName(keyField).SetString(key)
			result.FieldByName("ErrorCode").SetInt(int64(code))
		}
	}
	return response
}

func (c *connection) deleteGroups(request *kmsg.DeleteGroupsRequest) kmsg.Response {
	var rejected []kmsg.DeleteGroupsResponseGroup
	request.Groups = slices.DeleteFunc(request.Groups, func(group string) bool {
		code := c.checkCoordinatorWrite(group)
		if code != 0 {
			rejected = append(rejected, kmsg.DeleteGroupsResponseGroup{Group: group, ErrorCode: code})
		}
		return code != 0
	})
	response := forward[*kmsg.DeleteGroupsResponse](c, request)
	response.Groups = append(response.Groups, rejected...)
	return response
}

func (c *connection) noteMember(group, member string, instance *string, generation int32) {
	if c.immune {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.members[member] = &kmsg.HeartbeatRequest{Version: 3, Group: group, MemberID: member, InstanceID: instance, Generation: generation}
}

// keepMembers sends heartbeats for the members of the groups that have no working coordinator, until the cluster is closed.
// In Kafka, their sessions start again when the next coordinator has loaded the group. The backend would expire them.
func (c *Cluster) keepMembers() {
	conn := &connection{Cluster: c}
	for {
		v, changed := conn.look()
		var again <-chan time.Time
		if v.stalls(allBrokers) || time.Since(v.changedAt) < LoadTime {
			conn.sendHeartbeats(v)
			again = time.After(time.Second)
		}
		select {
		case <-again:
		case <-changed:
		case <-c.ctx.Done():
			return
		}
	}
}

func (c *connection) sendHeartbeats(v view) {
	c.backend, c.err = c.config.Dial()
	if c.err != nil {
		return
	}
	defer c.backend.Close()
	c.mu.Lock()
	heartbeats := slices.Collect(maps.Values(c.members))
	c.mu.Unlock()

	for _, heartbeat := range heartbeats {
		coordinator := v.coordinator(heartbeat.Group)
		if coordinator < 0 || v.down[coordinator] || v.loading(heartbeat.Group) {
			ask[*kmsg.HeartbeatResponse](c, heartbeat) // the backend rejects the members that have left
		}
	}
}
