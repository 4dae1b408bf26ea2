package gateway

import (
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/internal/clientswitch"
)

// limitCommit lowers a committed position in the old cluster's log to the cutover offset. It ignores requests other than
// OffsetCommit and TxnOffsetCommit. It must precede mapping.request, because it needs the client's leader epochs and topic
// IDs. software is clientswitch.Client.Software.
//
// The scenario: a consumer has read up to offset 120, but a failover has mirrored only up to 100. The consumer commits 120
// to the new cluster before it has validated its position. That cluster has other records from offset 100 on, and the next
// owner of the partition would skip 20 of them. After a real leader election, the next owner detects that from the commit's
// leader epoch (KIP-320), but the new cluster cannot store an epoch of the old one (see brokerEpoch).
//
// The coordinator does not prevent such a commit. A Java KIP-848 member that gets UNKNOWN_MEMBER_ID discards its member
// epoch before its positions. An automatic commit, or one in onPartitionsLost, then has the member epoch -1, which a
// coordinator accepts while the group is empty.
func (m *mapping) limitCommit(req kmsg.Request, software string, now time.Time) {
	switch req := req.(type) {
	case *kmsg.OffsetCommitRequest:
		if !m.limitsCommitsOf(software, now) {
			return
		}
		for _, topic := range req.Topics {
			for i := range topic.Partitions {
				p := &topic.Partitions[i]
				if m.isOldPosition(p.LeaderEpoch, req.MemberID, req.Generation) {
					p.Offset = m.limitOffset(topicRef{topic.Topic, topic.TopicID}, p.Partition, p.Offset)
				}
			}
		}
	case *kmsg.TxnOffsetCommitRequest:
		if !m.limitsCommitsOf(software, now) {
			return
		}
		for _, topic := range req.Topics {
			for i := range topic.Partitions {
				p := &topic.Partitions[i]
				if m.isOldPosition(p.LeaderEpoch, req.MemberID, req.Generation) {
					p.Offset = m.limitOffset(topicRef{topic.Topic, topic.TopicID}, p.Partition, p.Offset)
				}
			}
		}
	}
}

// limitsCommitsOf excludes the cases in which a limit would only make a group repeat records. After a drain, no position
// is beyond the cutover offset. A library without KIP-320, such as sarama, commits new positions with a constant leader
// epoch, so its commits would stay at the cutover offset. An application can do the same with any library, so the limit
// also expires.
func (m *mapping) limitsCommitsOf(software string, now time.Time) bool {
	if !m.switched || m.Drained {
		return false
	}
	return now.Sub(m.At) < clientswitch.RetryWindow && clientswitch.ValidatesPosition(software)
}

// isOldPosition reports whether a commit may refer to the old cluster's log. Many applications commit without a leader
// epoch. The only evidence is then that the sender has lost its membership, as every member does in a failover.
func (m *mapping) isOldPosition(leaderEpoch int32, memberID string, memberEpoch int32) bool {
	if leaderEpoch >= 0 {
		return m.outdated(leaderEpoch)
	}
	return memberID != "" && memberEpoch < 0
}

// limitOffset returns the lower of an offset and the cutover offset of its partition.
func (m *mapping) limitOffset(topic topicRef, partition int32, offset int64) int64 {
	if topic.name == "" {
		m.toBroker.replace((*[16]byte)(&topic.id))
		topic.name = m.topicNames[topic.id]
	}
	if cutover, known := m.cutoverOffset(topic.name, partition); known {
		return min(offset, cutover)
	}
	return offset
}
