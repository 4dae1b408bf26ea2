package fetcher

import (
	"strconv"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/causeway-mirror/causeway/internal/route"
)

// errorAction is the reaction to a partition's error code.
type errorAction int8

const (
	actionReroute      errorAction = iota + 1 // refresh the metadata and retry
	actionCheckRange                          // list the log offsets, then report to the lane
	actionRenewSession                        // open a new fetch session, refresh the metadata and retry
	actionRefetch                             // refetch over a new connection; report to the lane if it fails again
	actionReport                              // report the error to the lane, because a retry cannot fix it
)

// classify maps a partition's error code to an action and an error class.
func classify(code int16) (r errorAction, class route.ErrorClass) {
	switch code {
	case kerr.NotLeaderForPartition.Code, kerr.LeaderNotAvailable.Code, kerr.ReplicaNotAvailable.Code:
		return actionReroute, route.Moved // leader election or reassignment
	case kerr.FencedLeaderEpoch.Code:
		return actionReroute, route.Moved // the client's metadata is stale
	case kerr.UnknownLeaderEpoch.Code:
		return actionReroute, route.Moved // the broker's metadata is stale
	case kerr.OffsetNotAvailable.Code:
		return actionReroute, route.Moved // a new leader has no high watermark yet
	case kerr.KafkaStorageError.Code:
		return actionReroute, route.Moved // disk failure; another replica becomes the leader
	case kerr.UnknownTopicOrPartition.Code, kerr.UnknownTopicID.Code:
		// The usual cause is a broker that has just started. The error is reported only if the topic stays missing.
		return actionReroute, route.SourceChanged
	case kerr.InconsistentTopicID.Code:
		return actionRenewSession, route.SourceChanged // the topic was recreated, or the session has a stale topic ID
	case kerr.OffsetOutOfRange.Code:
		return actionCheckRange, route.SourceChanged // deleted by retention, truncated, or read from a lagging follower
	case kerr.CorruptMessage.Code, kerr.InvalidRecord.Code:
		return actionRefetch, route.Corrupt // the broker detected corrupt data in its log
	case kerr.TopicAuthorizationFailed.Code, kerr.ClusterAuthorizationFailed.Code:
		return actionReport, route.Rejected // an operator must grant the Read ACL
	case kerr.UnsupportedCompressionType.Code:
		return actionReport, route.Rejected // zstd needs Fetch version 10; the broker must be upgraded
	default:
		return actionReroute, route.Busy // UNKNOWN_SERVER_ERROR, throttling or a new code; a retry is safe
	}
}

// Error codes for failures that have no Kafka error code.
const (
	codeCorrupt  = "CORRUPT_BATCH"   // a batch failed the fetcher's validation
	codeDiverged = "DIVERGING_EPOCH" // the leader lost fetched records in an unclean leader election
)

// DivergedError reports log divergence (KIP-320). The records that were fetched from offset End onward are not in the
// source leader's log.
type DivergedError struct {
	Epoch int32        // the last leader epoch that both logs share
	End   route.Offset // the end offset of that epoch in the leader's log
}

// Error names the epoch and the offset.
func (e *DivergedError) Error() string {
	return "the source log diverges from the fetched records at offset " + strconv.FormatInt(int64(e.End), 10) +
		", the end of leader epoch " + strconv.Itoa(int(e.Epoch))
}

// DivergingEpoch returns Epoch and End. It lets other packages match this error through an interface.
func (e *DivergedError) DivergingEpoch() (epoch int32, end route.Offset) { return e.Epoch, e.End }

// codeName returns the name of a Kafka error code, for use as a metric label.
func codeName(code int16) string {
	if e, ok := kerr.ErrorForCode(code).(*kerr.Error); ok && e != kerr.UnknownServerError { //nolint:errorlint // ErrorForCode never wraps
		return e.Message
	}
	if code == kerr.UnknownServerError.Code {
		return kerr.UnknownServerError.Message
	}
	return "CODE_" + strconv.Itoa(int(code))
}
