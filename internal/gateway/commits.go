package gateway

import (
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/internal/clientswitch"
)

// commitLimiter lowers the commits of one connection to the cutover offset if they are positions in the old cluster's log.
//
// The scenario: a consumer has read up to offset 120, but a failover has mirrored only up to 100. The consumer commits 120
// to the new cluster before it has validated its position. That cluster has other records from offset 100 on, and the next
// owner of the partition would skip 20 of them. After a real leader election, the next owner detects that from the commit's
// leader epoch (KIP-320), but the new cluster cannot store an epoch of the old one (see mapping.brokerEpoch).
//
// The coordinator does not prevent such a commit. A Java KIP-848 member that gets UNKNOWN_MEMBER_ID discards its member
// epoch before its positions. An automatic commit, or one in onPartitionsLost, then has the member epoch -1, which a
// coordinator accepts while the group is empty.
type commitLimiter struct {
	mapping *mapping
	joined  atomic.Bool // the new coordinator has accepted a KIP-848 member on this connection
}

// committer is the sender of a commit. A consumer outside a group has no member ID, and the member epoch -1.
type committer struct {
	memberID    string
	memberEpoch int32
}

// observe processes a broker's response of any API.
func (l *commitLimiter) observe(resp kmsg.Response) {
	heartbeat, isHeartbeat := resp.(*kmsg.ConsumerGroupHeartbeatResponse)
	if isHeartbeat && heartbeat.ErrorCode == 0 && heartbeat.MemberEpoch > 0 {
		l.joined.Store(true)
	}
}

// limit processes a request of any API, and returns the group and the number of offsets that it has lowered. It must precede
// mapping.request, because it needs the client's leader epochs and topic IDs. software is clientswitch.Client.Software.
func (l *commitLimiter) limit(req kmsg.Request, software string, now time.Time) (group string, lowered int) {
	isCommit := req.Key() == kmsg.OffsetCommit.Int16() || req.Key() == kmsg.TxnOffsetCommit.Int16()
	if !isCommit || !l.appliesTo(software, now) {
		return "", 0
	}

	var sender committer
	limitPartition := func(topic topicRef, partition, leaderEpoch int32, offset *int64) {
		cutover, known := l.mapping.cutoverOffset(l.mapping.topicName(topic), partition)
		if known && *offset > cutover && l.isOldPosition(sender, leaderEpoch) {
			*offset = cutover
			lowered++
		}
	}
	switch req := req.(type) {
	case *kmsg.OffsetCommitRequest:
		group = req.Group
		sender = committer{req.MemberID, req.Generation}
		for _, topic := range req.Topics {
			for i, p := range topic.Partitions {
				limitPartition(topicRef{topic.Topic, topic.TopicID}, p.Partition, p.LeaderEpoch, &topic.Partitions[i].Offset)
			}
		}
	case *kmsg.TxnOffsetCommitRequest:
		group = req.Group
		sender = committer{req.MemberID, req.Generation}
		for _, topic := range req.Topics {
			for i, p := range topic.Partitions {
				limitPartition(topicRef{topic.Topic, topic.TopicID}, p.Partition, p.LeaderEpoch, &topic.Partitions[i].Offset)
			}
		}
	}
	return group, lowered
}

// appliesTo excludes the cases in which a limit would make a group repeat records without need. After a drain, the old log
// has no record beyond the cutover offset. A library without KIP-320, such as sarama, commits new positions with a constant
// leader epoch, so its commits would stay at the cutover offset. An application can do the same with any library, so the
// limit also expires.
func (l *commitLimiter) appliesTo(software string, now time.Time) bool {
	if !l.mapping.switched || l.mapping.Drained {
		return false
	}
	return now.Sub(l.mapping.At) < clientswitch.RetryWindow && clientswitch.ValidatesPosition(software)
}

// isOldPosition reports whether a commit may refer to the old cluster's log. Many applications commit without a leader
// epoch. The only evidence is then that the sender was a member, and has not yet joined its group on the new cluster.
func (l *commitLimiter) isOldPosition(sender committer, leaderEpoch int32) bool {
	if leaderEpoch >= 0 {
		return l.mapping.outdated(leaderEpoch)
	}
	return sender.memberID != "" && sender.memberEpoch < 0 && !l.joined.Load()
}
