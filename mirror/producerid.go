package mirror

import (
	"time"

	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/offsets"
)

// A broker forgets a producer ID when the producer's last record is deleted or is too old. Current brokers then accept
// any sequence from that ID (KIP-360). Old brokers accept only sequence 0. They reject every other batch with
// UNKNOWN_PRODUCER_ID, or with OUT_OF_ORDER_SEQUENCE_NUMBER in Kafka 0.11, and no retry can succeed.
//
// The lane then needs a new producer epoch, which starts at sequence 0. The broker cannot deduplicate across epochs, so
// the epoch must start exactly after the last stored record. The order of steps guarantees that:
//
//  1. The broker rejects the certifying batch, which continues the sequence that takeover found.
//  2. The next takeover reads the target's log and finds the same sequence again.
//  3. The checkpoint moves to the last record that the log shows, and the lane requests the new epoch.

const (
	codeUnknownProducer = "UNKNOWN_PRODUCER_ID"
	codeOutOfOrder      = "OUT_OF_ORDER_SEQUENCE_NUMBER"
)

// rejection is a series of certifying batches that the broker rejected at the same sequence. The zero value is none.
type rejection struct {
	sequence  int32
	since     time.Time
	lasted    time.Duration // from the first to the latest rejection
	unknownID bool          // the latest error was UNKNOWN_PRODUCER_ID
	confirmed bool          // a later takeover read the log, and the broker reported no state for the producer ID
}

// noteRejectionLocked records a failed batch. It is called before the lane leaves the phase in which the batch was sent.
func (l *Lane) noteRejectionLocked(f *route.Fault) {
	o := &l.out
	if o.phase != certifying || f.Code != codeUnknownProducer && f.Code != codeOutOfOrder || o.walkTo == 0 {
		o.rejected = rejection{}
		return
	}
	now := l.stream.now()
	if !o.rejected.confirmed || o.rejected.sequence != o.walkTo {
		o.rejected = rejection{sequence: o.walkTo, since: now}
	}
	o.rejected.lasted = now.Sub(o.rejected.since)
	o.rejected.unknownID, o.rejected.confirmed = f.Code == codeUnknownProducer, false
}

// confirm records the result of a takeover's query.
func (r *rejection) confirm(h offsets.Hint) {
	r.confirmed = !r.since.IsZero() && h.Read && h.Forgotten
}

// producerIDForgottenLocked reports whether the broker will never accept the sequence that takeover has found.
//
// OUT_OF_ORDER_SEQUENCE_NUMBER is ambiguous. The leader may also hold a batch that is not replicated yet, which a read
// of the log does not show. That error counts only after it has lasted longer than a follower can lag.
func (l *Lane) producerIDForgottenLocked() bool {
	r := &l.out.rejected
	if !r.confirmed || r.sequence != l.out.walkTo {
		return false
	}
	return r.unknownID || r.lasted >= l.stream.cfg.DataLossGracePeriod/2
}

// requestEpochLocked stops sending and asks the connector to restart the partition in a new producer epoch.
func (l *Lane) requestEpochLocked() {
	o, c := &l.out, &l.pos.checkpoint
	a := Anew{Cause: ProducerIDForgotten, At: c.SourceOffset, Why: "the target broker has forgotten the producer ID"}
	if o.walkTo != c.Sequence {
		// The checkpoint could not be moved, because the target's last batch ends inside a source batch. The records
		// after the checkpoint are sent again, and the connector reports duplicates_possible.
		a.Cause = Uncounted
	}
	l.anewLocked(a)
	l.enterLocked(asking)
	o.notBefore = l.stream.now().Add(l.stream.cfg.RetryInterval)
}
