package gateway

import (
	"hash/maphash"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/internal/clientswitch"
)

// staticMember lets the static member (KIP-345) of one connection rejoin its group after a switch.
//
// The scenario: a member leaves a cluster without LeaveGroup, because of a failover or because its gateway is killed. It
// gets a new member ID on the other cluster, and returns before its first session has expired. The coordinator still maps
// the instance ID to the first member ID, and responds with FENCED_INSTANCE_ID, which is a fatal error. The gateway
// replaces that error with UNKNOWN_MEMBER_ID. The member then joins without an ID, and replaces its earlier session.
//
// Two processes with the same instance ID must still fence each other. The gateway therefore replaces the error only for
// the first member ID of a connection, and only until the coordinator has accepted that ID.
//
// Only the goroutine of the responses uses a staticMember.
type staticMember struct {
	mapping *mapping

	seed    maphash.Seed // zero until the first response of a group coordinator
	firstID uint64       // a hash, because a member ID can have 32 KiB
	settled bool         // the member has an ID of this cluster
}

// observe processes a broker's response of any API, and may change its error codes.
func (m *staticMember) observe(req kmsg.Request, resp kmsg.Response, now time.Time) {
	// RetryWindow equals the default of group.max.session.timeout.ms.
	if m.settled || !m.mapping.switched || now.Sub(m.mapping.At) >= clientswitch.RetryWindow {
		return
	}
	memberID, codes := memberErrors(req, resp)
	if len(codes) == 0 {
		return
	}

	if m.seed == (maphash.Seed{}) {
		m.seed = maphash.MakeSeed()
		m.firstID = maphash.String(m.seed, memberID)
	}
	if maphash.String(m.seed, memberID) != m.firstID {
		m.settled = true
		return
	}
	for _, code := range codes {
		switch *code {
		case 0:
			m.settled = true
		case kerr.FencedInstanceID.Code:
			*code = kerr.UnknownMemberID.Code
		}
	}
}

// memberErrors returns the member ID of a request in the classic group protocol, and the error codes of its response.
// It returns no codes for other APIs.
//
//nolint:errcheck,forcetypeassert // the type of a request determines the type of its response
func memberErrors(req kmsg.Request, resp kmsg.Response) (memberID string, codes []*int16) {
	switch req := req.(type) {
	case *kmsg.JoinGroupRequest:
		return req.MemberID, []*int16{&resp.(*kmsg.JoinGroupResponse).ErrorCode}
	case *kmsg.SyncGroupRequest:
		return req.MemberID, []*int16{&resp.(*kmsg.SyncGroupResponse).ErrorCode}
	case *kmsg.HeartbeatRequest:
		return req.MemberID, []*int16{&resp.(*kmsg.HeartbeatResponse).ErrorCode}
	case *kmsg.OffsetCommitRequest:
		for _, topic := range resp.(*kmsg.OffsetCommitResponse).Topics {
			for i := range topic.Partitions {
				codes = append(codes, &topic.Partitions[i].ErrorCode)
			}
		}
		return req.MemberID, codes
	case *kmsg.TxnOffsetCommitRequest:
		for _, topic := range resp.(*kmsg.TxnOffsetCommitResponse).Topics {
			for i := range topic.Partitions {
				codes = append(codes, &topic.Partitions[i].ErrorCode)
			}
		}
		return req.MemberID, codes
	}
	return "", nil
}
