package gateway

import (
	"context"
	"fmt"
	"io"
	"slices"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/internal/gateway/usage"
)

// observer records the usage of a connection from the messages that the gateway streams. It inspects a Produce or Fetch
// response only if the request has something new, so a running application costs only a lookup for each topic.
type observer struct {
	*usage.Connection

	// fetchPending is true until a Fetch response has allowed all its topics. The requests of an incremental fetch session
	// (KIP-227) name a topic only once, and the broker may throttle or reject that request.
	fetchPending atomic.Bool
}

// handshake reads the body of a request that precedes the login. It may set pending.convert.
func (o *observer) handshake(stream *fields, pending *pendingRequest) {
	switch kmsg.Key(pending.key) {
	case kmsg.SASLHandshake:
		accept := o.Handshake(stream.string())
		pending.convert = func(resp kmsg.Response) {
			if typed, ok := resp.(*kmsg.SASLHandshakeResponse); ok && typed.ErrorCode == 0 {
				accept()
			}
		}
	case kmsg.SASLAuthenticate:
		stream.flexible = pending.version >= 2
		stream.tags(nil)
		o.Token(stream.Peek(stream.length()))
	default:
		if pending.version >= 3 { // of ApiVersions
			stream.flexible = true
			stream.tags(nil)
			o.SetSoftware(usage.Clip(stream.string()) + " " + usage.Clip(stream.string()))
		}
	}
}

// tooNewAPIVersions reads the software from the start of an ApiVersions request that is not forwarded, and returns the number
// of bytes that it has read. franz-go does not repeat that request, so its connection would seem to be another client.
func (o *observer) tooNewAPIVersions(client io.Reader, head []byte, left int) (int, error) {
	start := make([]byte, min(left, 1<<10))
	if _, err := io.ReadFull(client, start); err != nil {
		return 0, fmt.Errorf("read a request: %w", err)
	}
	reader := kbin.Reader{Src: start}
	reader.Span(clientIDLength(head))
	headerTags := reader.Uvarint()
	software := reader.CompactString() + " " + reader.CompactString()
	if headerTags == 0 && reader.Ok() {
		o.SetSoftware(software)
	}
	return len(start), nil
}

// fetch returns the function that converts and inspects the response, or nil if neither is needed.
func (o *observer) fetch(req *kmsg.FetchRequest, ids *mapping) func(*fields, int16) {
	isNew := func(t kmsg.FetchRequestTopic) bool { return o.Lacks(usage.Consumes(t.Topic, t.TopicID)) }
	switch {
	case slices.ContainsFunc(req.Topics, isNew):
		o.fetchPending.Store(true)
	case o.fetchPending.Load():
	case ids.switched:
		return ids.fetchResponse
	default:
		return nil
	}

	return func(stream *fields, version int16) {
		rejected := false
		ids.visitFetchResponse(stream, version, func(topic topicRef, code int16) {
			if usage.Allowed(code) {
				o.Record(usage.Consumes(topic.name, topic.id))
			} else {
				rejected = true
			}
			o.fetchPending.Store(rejected)
		})
	}
}

// maxUnacknowledged limits the topics that are kept for a Produce request with acks=0. Later requests record the others.
const maxUnacknowledged = 8

// producing processes a topic with at least one partition in a Produce request.
func (o *observer) producing(req *produceRequest, topic topicRef, producerID int64) {
	isNew := o.Lacks(usage.Produces(topic.name, topic.id)) || o.Lacks(usage.ProducerID(producerID))
	if !isNew && (req.acks != 0 || !o.Lacks(usage.NoAcks())) {
		return
	}
	req.unrecorded = true
	req.producerID = producerID
	if req.acks == 0 && len(req.unacknowledged) < maxUnacknowledged {
		req.unacknowledged = append(req.unacknowledged, topic)
	}
}

// produced processes the broker's response before it is converted.
func (o *observer) produced(req *produceRequest, resp *kmsg.ProduceResponse) {
	if !req.unrecorded {
		return
	}
	for _, topic := range resp.Topics {
		if slices.ContainsFunc(topic.Partitions, func(p kmsg.ProduceResponseTopicPartition) bool { return usage.Allowed(p.ErrorCode) }) {
			o.recordProduced(req, topicRef{topic.Topic, topic.TopicID})
		}
	}
}

func (o *observer) recordProduced(req *produceRequest, topic topicRef) {
	o.Record(usage.Produces(topic.name, topic.id))
	o.Record(usage.ProducerID(req.producerID))
	if id := req.transaction.TransactionalID; id != "" {
		o.Record(usage.TransactionalID(id))
	}
}

// producedWithoutAcks records the new topics of a request with acks=0 that has been sent. Such a request has no response, but
// a broker closes the connection if it rejects a partition. The response to a further request therefore proves that the broker
// has allowed the write. That request asks for the topics, in case a broker other than Apache Kafka keeps the connection.
func (o *observer) producedWithoutAcks(ctx context.Context, connection *pipe, req *produceRequest) error {
	if len(req.unacknowledged) == 0 {
		return nil
	}
	query := listBrokers()
	for _, topic := range req.unacknowledged {
		asked := kmsg.MetadataRequestTopic{Topic: &topic.name}
		if topic.name == "" {
			query.Version = 12 // the first version that accepts topic IDs
			asked = kmsg.MetadataRequestTopic{TopicID: topic.id}
		}
		query.Topics = append(query.Topics, asked)
	}
	resp, err := ask[*kmsg.MetadataResponse](ctx, connection, query)
	if err != nil {
		return err
	}

	for _, topic := range req.unacknowledged {
		if slices.ContainsFunc(resp.Topics, func(t kmsg.MetadataResponseTopic) bool {
			return t.ErrorCode == 0 && t.Topic != nil && (*t.Topic == topic.name || topic == topicRef{id: t.TopicID})
		}) {
			o.recordProduced(req, topic)
			o.Record(usage.NoAcks())
		}
	}
	return nil
}
