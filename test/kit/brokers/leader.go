package brokers

import (
	"reflect"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// markerTimeout limits the wait of a WriteTxnMarkers request for the ISR. It is the default of request.timeout.ms.
const markerTimeout = 30 * time.Second

// failedFetchTime is the duration of a fetch with an error. A client may repeat such a fetch without a backoff until it has
// new metadata, which would stop the simulated clock.
const failedFetchTime = 20 * time.Millisecond

// partition is a partition in a request. Newer versions of Produce and Fetch have the topic's ID instead of its name.
type partition struct {
	topic  string
	id     [16]byte
	number int32
}

// rejection is the error code for a partition that the backend must not see.
type rejection struct {
	partition

	code int16
}

// handleAsLeader serves the requests to the leader of a partition, and returns nil for all others.
func (c *connection) handleAsLeader(request kmsg.Request) kmsg.Response {
	switch request := request.(type) {
	case *kmsg.FetchRequest:
		return c.fetch(request)
	case *kmsg.WriteTxnMarkersRequest:
		return c.writeMarkers(request)
	case *kmsg.ProduceRequest:
		check := c.checkLeader
		if request.Acks == -1 {
			check = c.writeCheck(time.Duration(request.TimeoutMillis) * time.Millisecond)
		}
		return c.forwardPartitions(request, check)
	case *kmsg.ListOffsetsRequest, *kmsg.OffsetForLeaderEpochRequest, *kmsg.DescribeProducersRequest, *kmsg.DeleteRecordsRequest:
		return c.forwardPartitions(request, c.checkLeader)
	}
	return nil
}

func (c *connection) forwardPartitions(request kmsg.Request, check func(partition) int16) kmsg.Response {
	rejected := removePartitions(request, check)
	response := forward[kmsg.Response](c, request)
	addRejections(response, rejected)
	return response
}

func (c *connection) fetch(request *kmsg.FetchRequest) kmsg.Response {
	rejected := removePartitions(request, c.checkLeader)
	if len(rejected) > 0 {
		request.MaxWaitMillis = 0
		request.MinBytes = 0
	}
	// A session would hide partitions from the check.
	request.SessionID = 0
	request.SessionEpoch = -1

	response := forward[*kmsg.FetchResponse](c, request)
	addRejections(response, rejected)
	response.Brokers = nil // the hints of KIP-951 would name the backend
	failed := false
	for _, t := range response.Topics {
		for i, p := range t.Partitions {
			t.Partitions[i].CurrentLeader.Default()
			failed = failed || p.ErrorCode != 0
		}
	}
	if failed && !c.immune {
		time.Sleep(failedFetchTime)
	}
	return response
}

func (c *connection) writeMarkers(request *kmsg.WriteTxnMarkersRequest) kmsg.Response {
	check := c.writeCheck(markerTimeout)
	rejected := make([][]rejection, len(request.Markers))
	for i := range request.Markers {
		rejected[i] = removePartitions(&request.Markers[i], check)
	}

	response := forward[*kmsg.WriteTxnMarkersResponse](c, request)
	for i, marker := range request.Markers {
		isResult := func(result kmsg.WriteTxnMarkersResponseMarker) bool { return result.ProducerID == marker.ProducerID }
		if !slices.ContainsFunc(response.Markers, isResult) {
			response.Markers = append(response.Markers, kmsg.WriteTxnMarkersResponseMarker{ProducerID: marker.ProducerID})
		}
		addRejections(&response.Markers[slices.IndexFunc(response.Markers, isResult)], rejected[i])
	}
	return response
}

// find returns no replicas for an unknown topic or partition, whose error comes from the backend.
func (c *Cluster) find(p partition) (topic string, replicas []int32) {
	c.mu.Lock()
	defer c.mu.Unlock()
	topic = p.topic
	if topic == "" {
		topic = c.names[p.id]
	}
	if t := c.topics[topic]; t != nil && p.number >= 0 && p.number < t.partitions {
		replicas = t.replicasOf(p.number)
	}
	return topic, replicas
}

func (c *connection) checkLeader(p partition) int16 {
	v, _ := c.look()
	_, replicas := c.find(p)
	if c.immune || replicas == nil || v.leader(replicas) == c.broker {
		return 0
	}
	return kerr.NotLeaderForPartition.Code
}

// writeCheck returns the check for a write with acks=all, which may wait for the ISR until the request times out.
func (c *connection) writeCheck(timeout time.Duration) func(partition) int16 {
	deadline := time.Now().Add(timeout)
	return func(p partition) int16 {
		topic, replicas := c.find(p)
		v := c.await(time.Until(deadline), func(v view) bool { return v.leader(replicas) != c.broker || !v.stalls(replicas) })
		if code := c.checkLeader(p); code != 0 {
			return code
		}
		inSync := len(v.registered(replicas))
		switch {
		case v.stalls(replicas):
			return kerr.RequestTimedOut.Code
		case inSync < len(replicas) && inSync < c.minInsync(topic):
			return kerr.NotEnoughReplicas.Code
		}
		return 0
	}
}

// removePartitions removes the partitions for which check returns an error code. The message is a pointer to a struct with
// Topics, each with Partitions. kmsg has other types for each request, but their fields have the same names.
func removePartitions(message any, check func(partition) int16) []rejection {
	var rejected []rejection
	topics := reflect.ValueOf(message).Elem().FieldByName("Topics")
	keep(topics, func(topic reflect.Value) bool {
		p := identify(topic)
		partitions := topic.FieldByName("Partitions")
		keep(partitions, func(number reflect.Value) bool {
			if number.Kind() == reflect.Struct {
				number = number.FieldByName("Partition")
			}
			p.number = int32(number.Int())
			code := check(p)
			if code != 0 {
				rejected = append(rejected, rejection{p, code})
			}
			return code == 0
		})
		return partitions.Len() > 0
	})
	return rejected
}

// addRejections adds results to a response that has the shape that removePartitions describes.
func addRejections(message any, rejected []rejection) {
	for _, r := range rejected {
		topic := topicResult(reflect.ValueOf(message).Elem().FieldByName("Topics"), r.partition)
		result := appendDefault(topic.FieldByName("Partitions"))
		result.FieldByName("Partition").SetInt(int64(r.number))
		result.FieldByName("ErrorCode").SetInt(int64(r.code))
	}
}

// topicResult finds or adds the element for the topic of a partition.
func topicResult(topics reflect.Value, p partition) reflect.Value {
	for i := range topics.Len() {
		if other := identify(topics.Index(i)); other.topic == p.topic && other.id == p.id {
			return topics.Index(i)
		}
	}
	topic := appendDefault(topics)
	topic.FieldByName("Topic").SetString(p.topic)
	if id := topic.FieldByName("TopicID"); id.IsValid() {
		id.Set(reflect.ValueOf(p.id))
	}
	return topic
}

func identify(topic reflect.Value) partition {
	p := partition{topic: topic.FieldByName("Topic").String()}
	if id := topic.FieldByName("TopicID"); id.IsValid() {
		reflect.ValueOf(&p.id).Elem().Set(id)
	}
	return p
}

func keep(slice reflect.Value, wanted func(reflect.Value) bool) {
	kept := 0
	for i := range slice.Len() {
		if wanted(slice.Index(i)) {
			slice.Index(kept).Set(slice.Index(i))
			kept++
		}
	}
	slice.SetLen(kept)
}

func appendDefault(slice reflect.Value) reflect.Value {
	element := reflect.New(slice.Type().Elem())
	if defaulter, ok := reflect.TypeAssert[interface{ Default() }](element); ok {
		defaulter.Default()
	}
	slice.Set(reflect.Append(slice, element.Elem()))
	return slice.Index(slice.Len() - 1)
}
