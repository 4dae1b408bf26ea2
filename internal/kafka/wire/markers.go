package wire

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
	"github.com/causeway-mirror/causeway/internal/route"
)

// FenceEpoch is the producer epoch of a fence marker. No producer sends records in this epoch, so the broker rejects every
// later batch of the marker's producer ID with INVALID_PRODUCER_EPOCH.
const FenceEpoch = math.MaxInt16

// Marker is an abort marker for one partition. It takes one offset, and no consumer sees it.
type Marker struct {
	Partition     route.Partition
	ProducerID    int64
	ProducerEpoch int16
	// CoordinatorEpoch must not be lower than that of the producer ID's previous marker in the partition. Otherwise the broker
	// rejects the marker with TRANSACTION_COORDINATOR_FENCED, whatever its producer epoch is (KIP-98).
	CoordinatorEpoch int32
}

// WriteMarkers appends abort markers with one WriteTxnMarkers request to the leader of their partitions, and returns
// the error of each partition that has failed. Markers are not idempotent, and a failed marker may have been appended.
// The request has its own connection, because the broker responds only after it has replicated the markers.
func (c *Client) WriteMarkers(ctx context.Context, leader int32, markers []Marker) map[route.Partition]error {
	resp, err := c.writeMarkers(ctx, leader, markers)
	failed, answered := map[route.Partition]error{}, map[route.Partition]bool{}
	for _, m := range resp.Markers {
		for _, t := range m.Topics {
			for _, result := range t.Partitions {
				p := route.Partition{Topic: t.Topic, Partition: result.Partition}
				if answered[p] = true; result.ErrorCode != 0 {
					failed[p] = c.Denied(cluster.ACLOnCluster("ClusterAction"), kerr.ErrorForCode(result.ErrorCode))
				}
			}
		}
	}
	for _, m := range markers {
		if !answered[m.Partition] {
			failed[m.Partition] = cmp.Or(err, errPartitionMissing)
		}
	}
	return failed
}

func (c *Client) writeMarkers(ctx context.Context, leader int32, markers []Marker) (resp kmsg.WriteTxnMarkersResponse, err error) {
	req := kmsg.NewPtrWriteTxnMarkersRequest()
	for _, m := range markers {
		one := kmsg.NewWriteTxnMarkersRequestMarker()
		one.ProducerID, one.ProducerEpoch, one.CoordinatorEpoch = m.ProducerID, m.ProducerEpoch, m.CoordinatorEpoch
		one.Topics = []kmsg.WriteTxnMarkersRequestMarkerTopic{{Topic: m.Partition.Topic, Partitions: []int32{m.Partition.Partition}}}
		req.Markers = append(req.Markers, one)
	}
	conn, err := c.Dial(ctx, leader)
	if err != nil {
		return resp, err
	}
	defer conn.Close()
	r, err := conn.Call(ctx, req)
	if typed, ok := r.(*kmsg.WriteTxnMarkersResponse); ok && err == nil {
		return *typed, nil
	}
	return resp, withRequestName(req, err)
}

// MarkersRefused reports whether an error of WriteMarkers or CheckMarkers means that the cluster accepts no markers from
// this client, so that a retry cannot help.
func MarkersRefused(err error) bool {
	return errors.Is(err, ErrUnsupported) || errors.Is(err, kerr.ClusterAuthorizationFailed) ||
		errors.Is(err, kerr.UnsupportedVersion) || errors.Is(err, kerr.UnsupportedForMessageFormat)
}

// CheckMarkers returns nil if the cluster accepts markers from this client. It writes nothing: the request names a topic
// that cannot exist, and a broker checks the ACL first. The authorized operations (KIP-430) cannot replace the request,
// because only newer brokers accept Alter in place of ClusterAction.
func (c *Client) CheckMarkers(ctx context.Context) error {
	m, err := c.Brokers(ctx)
	if err != nil {
		return err
	}
	probe := route.Partition{Topic: "causeway permission check"}
	err = kerr.BrokerNotAvailable
	for broker := range m.Brokers {
		err = c.WriteMarkers(ctx, broker, []Marker{{Partition: probe}})[probe]
		if err == nil || errors.Is(err, kerr.UnknownTopicOrPartition) || errors.Is(err, kerr.NotLeaderForPartition) {
			return nil
		} else if MarkersRefused(err) {
			break
		}
	}
	return fmt.Errorf("WriteTxnMarkers request: %w", err)
}
