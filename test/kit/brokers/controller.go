package brokers

import (
	"net"
	"os"
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

const (
	minInsyncReplicas = "min.insync.replicas"
	// forwardingTimeout is how long a broker tries to reach the controller.
	forwardingTimeout = time.Minute
)

// metadataWrites are the requests that need the controller.
var metadataWrites = []kmsg.Key{
	kmsg.CreateTopics, kmsg.DeleteTopics, kmsg.CreatePartitions, kmsg.AlterConfigs, kmsg.IncrementalAlterConfigs,
	kmsg.CreateACLs, kmsg.DeleteACLs,
}

// handleAsController serves the requests that read or change the metadata, and returns nil for all others.
func (c *connection) handleAsController(request kmsg.Request) kmsg.Response {
	if slices.Contains(metadataWrites, kmsg.Key(request.Key())) && !c.hasQuorum(c.await(forwardingTimeout, c.hasQuorum)) {
		c.err = os.ErrDeadlineExceeded
		return request.ResponseKind()
	}
	switch request := request.(type) {
	case *kmsg.MetadataRequest:
		return c.metadata(request)
	case *kmsg.DescribeClusterRequest:
		return c.describeCluster(request)
	case *kmsg.CreateTopicsRequest:
		return c.createTopics(request)
	case *kmsg.DescribeConfigsRequest:
		return c.describeConfigs(request)
	}
	return nil
}

func (c *Cluster) hostAndPort(broker int32) (host string, port int32) {
	host, digits, _ := net.SplitHostPort(c.config.Addresses[broker]) // Listen has accepted the address
	number, _ := strconv.ParseInt(digits, 10, 32)
	return host, int32(number)
}

func (c *connection) metadata(request *kmsg.MetadataRequest) kmsg.Response {
	response := forward[*kmsg.MetadataResponse](c, request)
	v, _ := c.look()
	response.ControllerID = v.leader(allBrokers)
	response.Brokers = nil
	for _, broker := range v.registered(allBrokers) {
		host, port := c.hostAndPort(broker)
		response.Brokers = append(response.Brokers, kmsg.MetadataResponseBroker{NodeID: broker, Host: host, Port: port})
	}

	for _, described := range response.Topics {
		if described.Topic == nil || len(described.Partitions) == 0 {
			continue
		}
		t := c.learnTopic(*described.Topic, described.TopicID, len(described.Partitions))
		for i := range described.Partitions {
			p := &described.Partitions[i]
			p.Replicas = t.replicasOf(p.Partition)
			if p.ErrorCode != 0 { // a fault of the backend
				continue
			}
			p.Leader = v.leader(p.Replicas)
			p.ISR = v.registered(p.Replicas)
			p.OfflineReplicas = slices.DeleteFunc(slices.Clone(p.Replicas), func(broker int32) bool { return !v.unregistered[broker] })
			if p.Leader < 0 {
				p.ErrorCode = kerr.LeaderNotAvailable.Code
			}
		}
	}
	return response
}

// learnTopic records a topic of the backend. The ID is zero before Metadata v10.
func (c *Cluster) learnTopic(name string, id [16]byte, partitions int) topic {
	c.mu.Lock()
	defer c.mu.Unlock()
	t := c.topics[name]
	if t == nil {
		t = &topic{name: name, placement: placement{allBrokers, c.config.DefaultReplicas}}
		c.topics[name] = t
	}
	hasID := id != [16]byte{}
	if requested, ok := c.requested[name]; ok && (!hasID || id != t.id) {
		t.placement = requested
	}
	if hasID {
		t.id = id
		c.names[id] = name
	}
	t.partitions = int32(partitions)
	return *t
}

func (c *connection) describeCluster(request *kmsg.DescribeClusterRequest) kmsg.Response {
	response := forward[*kmsg.DescribeClusterResponse](c, request)
	v, _ := c.look()
	response.ControllerID = v.leader(allBrokers)
	response.Brokers = nil
	for _, broker := range v.registered(allBrokers) {
		host, port := c.hostAndPort(broker)
		response.Brokers = append(response.Brokers, kmsg.DescribeClusterResponseBroker{NodeID: broker, Host: host, Port: port})
	}
	return response
}

// createTopics asks the backend for one replica, and remembers the requested number.
func (c *connection) createTopics(request *kmsg.CreateTopicsRequest) kmsg.Response {
	v, _ := c.look()
	var accepted []kmsg.CreateTopicsRequestTopic
	var rejected []kmsg.CreateTopicsResponseTopic
	placements := map[string]placement{}
	for _, t := range request.Topics {
		available := v.registered(allBrokers)
		replicas := int(t.ReplicationFactor)
		if len(t.ReplicaAssignment) > 0 { // it may name brokers that are down
			available = allBrokers
			replicas = len(t.ReplicaAssignment[0].Replicas)
			t.NumPartitions = int32(len(t.ReplicaAssignment))
		} else if replicas < 0 {
			replicas = c.config.DefaultReplicas
		}
		if replicas == 0 || replicas > len(available) {
			rejected = append(rejected, c.rejectTopic(t.Topic))
			continue
		}
		t.ReplicationFactor = 1
		t.ReplicaAssignment = nil
		accepted = append(accepted, t)
		placements[t.Topic] = placement{available, replicas}
	}
	request.Topics = accepted

	// Another client may get the metadata of a new topic before the backend's response has arrived here.
	for name, wanted := range placements {
		if !request.ValidateOnly && !c.exists(name) {
			c.mu.Lock()
			c.requested[name] = wanted
			c.mu.Unlock()
		}
	}
	response := forward[*kmsg.CreateTopicsResponse](c, request)
	for i, t := range response.Topics {
		if t.ErrorCode == 0 {
			response.Topics[i].ReplicationFactor = int16(placements[t.Topic].replicas)
		}
	}
	response.Topics = append(response.Topics, rejected...)
	return response
}

func (c *connection) exists(topic string) bool {
	request := &kmsg.MetadataRequest{Version: 4, Topics: []kmsg.MetadataRequestTopic{{Topic: &topic}}}
	response := ask[*kmsg.MetadataResponse](c, request)
	return len(response.Topics) == 1 && response.Topics[0].ErrorCode == 0
}

// rejectTopic returns the result for a topic with too many replicas. Kafka first checks whether the topic exists.
func (c *connection) rejectTopic(name string) kmsg.CreateTopicsResponseTopic {
	result := kmsg.NewCreateTopicsResponseTopic()
	result.Topic = name
	result.ErrorCode = kerr.InvalidReplicationFactor.Code
	if c.exists(name) {
		result.ErrorCode = kerr.TopicAlreadyExists.Code
	}
	return result
}

// describeConfigs replaces the backend's defaults for replication.
func (c *connection) describeConfigs(request *kmsg.DescribeConfigsRequest) kmsg.Response {
	const backendID = "0"
	ownID := strconv.Itoa(int(c.broker))
	for i, resource := range request.Resources {
		if resource.ResourceType == kmsg.ConfigResourceTypeBroker && resource.ResourceName == ownID {
			request.Resources[i].ResourceName = backendID
		}
	}

	response := forward[*kmsg.DescribeConfigsResponse](c, request)
	defaults := map[string]int{minInsyncReplicas: c.config.MinInsyncReplicas, "default.replication.factor": c.config.DefaultReplicas}
	for i, resource := range response.Resources {
		if resource.ResourceType == kmsg.ConfigResourceTypeBroker && resource.ResourceName == backendID {
			response.Resources[i].ResourceName = ownID
		}
		for j, config := range resource.Configs {
			if value, ok := defaults[config.Name]; ok && config.Source != kmsg.ConfigSourceDynamicTopicConfig {
				resource.Configs[j].Value = new(strconv.Itoa(value))
			}
		}
	}
	return response
}

// minInsync returns the min.insync.replicas of a topic.
func (c *connection) minInsync(topic string) int {
	request := &kmsg.DescribeConfigsRequest{Version: 1, Resources: []kmsg.DescribeConfigsRequestResource{
		{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: topic, ConfigNames: []string{minInsyncReplicas}},
	}}
	for _, resource := range ask[*kmsg.DescribeConfigsResponse](c, request).Resources {
		for _, config := range resource.Configs {
			if config.Name == minInsyncReplicas && config.Source == kmsg.ConfigSourceDynamicTopicConfig {
				value, _ := strconv.Atoi(*config.Value) // an invalid value sets no minimum
				return value
			}
		}
	}
	return c.config.MinInsyncReplicas
}
