package usage

import (
	"cmp"
	"iter"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/internal/clientswitch"
	"github.com/causeway-mirror/causeway/internal/route"
)

// Item is one entry in the lists of a client, such as a topic that the client writes or its transactional ID.
type Item struct {
	name   string
	topic  route.TopicID
	number int64
	kind   kind
}

type kind int8

const (
	kindProduces kind = iota
	kindConsumes
	kindProducerID
	kindTransactionalID
	kindCommits
	kindNoAcks
	kindMember
)

// Produces means that the client writes a topic, to which it refers by either its name or its ID on the active cluster.
func Produces(name string, id route.TopicID) Item {
	return Item{kind: kindProduces, name: Clip(name), topic: id}
}

// Consumes is like Produces, for a topic that the client reads.
func Consumes(name string, id route.TopicID) Item {
	return Item{kind: kindConsumes, name: Clip(name), topic: id}
}

// ProducerID means that the brokers see the client's batches with an ID. It is negative without idempotence.
func ProducerID(id int64) Item { return Item{kind: kindProducerID, number: max(id, -1)} }

// TransactionalID means that the client uses a transactional ID.
func TransactionalID(id string) Item { return Item{kind: kindTransactionalID, name: Clip(id)} }

// NoAcks means that the client produces with acks=0.
func NoAcks() Item { return Item{kind: kindNoAcks} }

func commits(group string) Item { return Item{kind: kindCommits, name: Clip(group)} }

// membership puts three names into one, so that the other items stay small. The number is the length of the group.
func membership(member clientswitch.Member) Item {
	group := Clip(member.Group)
	return Item{kind: kindMember, name: group + member.Protocol + " " + Clip(member.ID), number: int64(len(group))}
}

// size is the memory of an item in a map that has just grown.
func (f Item) size() int64 { return int64(160 + len(f.name)) }

func describe(id clientswitch.Identity, items iter.Seq[Item], names TopicNames) clientswitch.Client {
	client := clientswitch.NewClient(id)
	topic := func(item Item) string {
		if name := cmp.Or(item.name, names[item.topic]); name != "" {
			return name
		}
		return item.topic.String()
	}
	for item := range items {
		switch item.kind {
		case kindProduces:
			client.Produces = append(client.Produces, topic(item))
		case kindConsumes:
			client.Consumes = append(client.Consumes, topic(item))
		case kindProducerID:
			client.ProducerIDs = append(client.ProducerIDs, item.number)
		case kindTransactionalID:
			client.TransactionalIDs = append(client.TransactionalIDs, item.name)
		case kindCommits:
			client.Commits = append(client.Commits, item.name)
		case kindNoAcks:
			client.NoAcks = true
		case kindMember:
			member := clientswitch.Member{Group: item.name[:item.number], ClientID: id.ClientID}
			member.Protocol, member.ID, _ = strings.Cut(item.name[item.number:], " ")
			client.Members = append(client.Members, member)
		}
	}
	return client
}

// Allowed reports whether the error code of a partition in a Produce or Fetch response proves that the topic exists and that
// the client has the ACL. Any other code can also result from a request that the broker has rejected before those checks.
func Allowed(code int16) bool {
	switch code {
	case 0, kerr.OffsetOutOfRange.Code, kerr.NotLeaderForPartition.Code, kerr.RequestTimedOut.Code,
		kerr.NotEnoughReplicas.Code, kerr.NotEnoughReplicasAfterAppend.Code, kerr.FencedLeaderEpoch.Code,
		kerr.UnknownLeaderEpoch.Code, kerr.OutOfOrderSequenceNumber.Code, kerr.DuplicateSequenceNumber.Code:
		return true
	default:
		return false
	}
}

// Observe records what a response allows, for the APIs other than Produce and Fetch. Both messages have the broker's IDs.
//
//nolint:errcheck,forcetypeassert // the type of a request determines the type of its response
func (c *Connection) Observe(req kmsg.Request, resp kmsg.Response) {
	switch req := req.(type) {
	case *kmsg.ShareFetchRequest:
		for _, topic := range resp.(*kmsg.ShareFetchResponse).Topics {
			for i := range topic.Partitions {
				// A partition that is only acknowledged has no fetch error, even without the ACL.
				partition := &topic.Partitions[i]
				c.recordUnless(cmp.Or(partition.ErrorCode, partition.AcknowledgeErrorCode), Consumes("", topic.TopicID))
			}
		}
	case *kmsg.OffsetCommitRequest:
		for _, topic := range resp.(*kmsg.OffsetCommitResponse).Topics {
			for _, partition := range topic.Partitions {
				c.recordUnless(partition.ErrorCode, commits(req.Group))
			}
		}
	case *kmsg.TxnOffsetCommitRequest:
		for _, topic := range resp.(*kmsg.TxnOffsetCommitResponse).Topics {
			for _, partition := range topic.Partitions {
				c.recordUnless(partition.ErrorCode, commits(req.Group), TransactionalID(req.TransactionalID))
			}
		}
	case *kmsg.InitProducerIDRequest:
		// The first batch is in the log before its response. Without the ID, it would seem to have bypassed the gateways.
		resp := resp.(*kmsg.InitProducerIDResponse)
		c.recordUnless(resp.ErrorCode, ProducerID(resp.ProducerID))
		if req.TransactionalID != nil {
			c.recordUnless(resp.ErrorCode, TransactionalID(*req.TransactionalID))
		}
	case *kmsg.AddOffsetsToTxnRequest:
		c.recordUnless(resp.(*kmsg.AddOffsetsToTxnResponse).ErrorCode, TransactionalID(req.TransactionalID))
	case *kmsg.EndTxnRequest:
		c.recordUnless(resp.(*kmsg.EndTxnResponse).ErrorCode, TransactionalID(req.TransactionalID))
	}
}

func (c *Connection) recordUnless(errorCode int16, items ...Item) {
	if errorCode != 0 {
		return
	}
	for _, item := range items {
		c.Record(item)
	}
}
