package producer

import (
	"errors"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
	"github.com/causeway-mirror/causeway/internal/route"
)

// classify converts the error of a Produce request or of a producer state query to a partition error. It returns nil
// for success.
func classify(err error) *route.PartitionError {
	if err == nil || errors.Is(err, kerr.DuplicateSequenceNumber) {
		return nil // for a duplicate batch, old brokers return this error and newer brokers return success
	}
	failure := &route.PartitionError{
		Err:        err,
		LogOffsets: route.LogOffsets{Start: route.NoOffset, LastStable: route.NoOffset, End: route.NoOffset},
	}
	var k *kerr.Error
	if !errors.As(err, &k) {
		return classifyLinkError(failure, err)
	}

	failure.Code = k.Message
	switch k.Code {
	case kerr.NotLeaderForPartition.Code, kerr.LeaderNotAvailable.Code, kerr.FencedLeaderEpoch.Code, kerr.UnknownLeaderEpoch.Code,
		kerr.ReplicaNotAvailable.Code,
		kerr.UnknownTopicOrPartition.Code, kerr.UnknownTopicID.Code: // a starting broker returns these for existing topics
		failure.Class = route.Moved
	case kerr.OutOfOrderSequenceNumber.Code, kerr.InvalidProducerEpoch.Code, kerr.UnknownProducerID.Code, kerr.ProducerFenced.Code,
		kerr.InvalidProducerIDMapping.Code:
		failure.Class = route.Order
	case kerr.NotEnoughReplicas.Code, kerr.ThrottlingQuotaExceeded.Code:
		failure.Class = route.Busy
	case kerr.MessageTooLarge.Code, kerr.RecordListTooLarge.Code, kerr.InvalidTimestamp.Code, kerr.InvalidRecord.Code,
		kerr.TopicAuthorizationFailed.Code, kerr.ClusterAuthorizationFailed.Code, kerr.PolicyViolation.Code,
		kerr.InvalidTopicException.Code,
		kerr.UnsupportedForMessageFormat.Code, kerr.UnsupportedCompressionType.Code, kerr.InvalidRequiredAcks.Code:
		failure.Class = route.Rejected // an immediate retry of the same batch cannot succeed
	case kerr.CorruptMessage.Code:
		failure.Class = route.Corrupt // corrupted in transit; the lane refetches from the source
	default: // REQUEST_TIMED_OUT, NOT_ENOUGH_REPLICAS_AFTER_APPEND, UNKNOWN_SERVER_ERROR, KAFKA_STORAGE_ERROR and others
		failure.Class = route.Ambiguous
	}
	return failure
}

// classifyLinkError classifies an error that has no Kafka error code.
func classifyLinkError(f *route.PartitionError, err error) *route.PartitionError {
	f.Class = route.Ambiguous
	f.Code = "NETWORK_EXCEPTION"
	if _, ok := errors.AsType[*cluster.AuthenticationError](err); ok {
		f.Class = route.Unreachable
		f.Code = "AUTHENTICATION"
	}
	if _, tooLarge := errors.AsType[*RequestTooLargeError](err); tooLarge {
		f.Class = route.Rejected
		f.Code = "REQUEST_TOO_LARGE"
	}
	return f
}
