package gateway

import (
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/internal/clientswitch"
)

// A hold pauses the clients while a cutover moves them to the other cluster.
//
// The scenario: applications produce to and consume from the old cluster through several gateways, and the mirror copies
// that cluster with a small lag. Suppose that each gateway only changed its upstream address. A producer would write to
// the new cluster before the mirror has copied its earlier records, which breaks their order. A consumer would resume
// from an older synced offset, and repeat records. An open transaction would have its records on two clusters.
//
// The leader therefore stops the clients in three phases. It starts a phase after all gateways have confirmed the
// previous one, and each phase includes the earlier ones.
//
//  1. HoldGroups. Fetch responses are empty, and each group member sees a rebalance that leaves it no partitions (see
//     package handoff). The member finishes its records and commits its offsets. It may need Produce requests and
//     transactions for that, so they still pass.
//  2. HoldTransactions. Open transactions can finish, but the first request of a new transaction waits. Holding all
//     writes at once would leave transactions open until their timeout. An open transaction stops the last stable
//     offset, so the mirror could not copy the partition to its end.
//  3. HoldAll. Nearly all requests wait. The log end offsets and the committed offsets of the old cluster no longer
//     change, so the mirror can copy the remaining records and sync the groups.
//
// A held request gets no response, so the client sees only a slow broker. If the cutover is canceled, the request is
// forwarded to the old cluster. After a switch, the gateway closes the connection instead. The client then reconnects,
// authenticates and retries on the new cluster, as it does after the restart of a broker.
//
// A failover cannot rely on responses from the old cluster, so it has only a forced HoldAll.

// policy states which requests a generation forwards at the moment. It is immutable.
type policy struct {
	clientswitch.Hold // zero outside a hold

	directive *clientswitch.Directive
	since     time.Time // when the hold began
	applied   time.Time // when the gateway applied this version of the directive
	ended     bool      // the next generation has begun
}

// ticket is a request that the gateway is about to forward, or whose response the client has not received.
type ticket struct {
	key         kmsg.Key
	transaction *clientswitch.Transaction // nil unless the request starts or continues a transaction
	received    time.Time
	revision    int64 // of the policy that admitted the request
}

// handshake reports whether a broker accepts an API before the client has authenticated.
func handshake(key kmsg.Key) bool {
	return key == kmsg.ApiVersions || key == kmsg.SASLHandshake || key == kmsg.SASLAuthenticate
}

// mayWrite reports whether a request may change records, committed offsets or topics. It lists the frequent exceptions,
// so that a new API counts as a write.
func mayWrite(key kmsg.Key) bool {
	switch key {
	case kmsg.Fetch, kmsg.ShareFetch, kmsg.Metadata, kmsg.FindCoordinator, kmsg.ListOffsets, kmsg.OffsetFetch, kmsg.OffsetForLeaderEpoch,
		kmsg.JoinGroup, kmsg.SyncGroup, kmsg.Heartbeat, kmsg.ConsumerGroupHeartbeat:
		return false
	default:
		return !handshake(key)
	}
}

// mayLinger reports whether a client may be able to choose how long the broker delays the response to a request, as with
// the maximum wait of Fetch or the rebalance timeout of JoinGroup.
//
// A broker reads one request of a connection at a time. A write that follows such a request would stay in the broker's
// socket, where no hold can stop it, and could be stored during the drain. The write therefore waits in the gateway.
func (t *ticket) mayLinger() bool {
	return t.key != kmsg.Produce && t.key != kmsg.Metadata && t.key != kmsg.OffsetCommit && t.key != kmsg.Heartbeat
}

// holds reports whether all requests of an API wait. That includes reads, because other gateways may already have
// switched, and their clients must not get the offsets or the group state of the old cluster.
func (p *policy) holds(key kmsg.Key) bool {
	if p.Phase != clientswitch.HoldAll || handshake(key) {
		return false
	}
	// In a planned switch no transaction is open any more, so EndTxn writes no marker. It passes with FindCoordinator, so
	// that a client whose response was lost can learn the result of its commit. The new coordinator would not know it.
	retriesCommit := key == kmsg.EndTxn || key == kmsg.FindCoordinator
	return !retriesCommit || p.Forced
}

// waitsFor reports whether a request in flight delays the confirmation of the hold.
//
// The gateway cannot cancel a request that the broker has received. Suppose that it confirmed HoldAll before the response
// to a Produce request. The broker could then append the batch after the leader has read the final log end offset, and
// the new cluster would lack an acknowledged record. In the same way, a request in flight can open a transaction after
// the leader has listed the open transactions.
func (p *policy) waitsFor(t *ticket) bool {
	if t.revision >= p.directive.Revision { // this policy has admitted the request
		return false
	}
	if p.Phase == clientswitch.HoldAll {
		return mayWrite(t.key)
	}
	return p.Phase == clientswitch.HoldTransactions && t.transaction != nil
}

// interrupts reports whether a hold closes the connection of a request in flight, because the response may not arrive.
func (p *policy) interrupts(t *ticket) bool {
	if p.Forced { // the old cluster may be down
		return !handshake(t.key)
	}
	// A coordinator delays JoinGroup and SyncGroup until the other members have sent theirs, which are now held. The member
	// would wait for the rebalance timeout. After a reconnect it joins again, and the gateway handles that request.
	return t.key == kmsg.JoinGroup || t.key == kmsg.SyncGroup
}
