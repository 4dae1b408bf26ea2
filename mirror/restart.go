package mirror

import "github.com/causeway-mirror/causeway/offsets"

// codeOtherTopic is Kafka's error code for a topic ID that differs from the requested one: the topic was recreated.
const codeOtherTopic = "INCONSISTENT_TOPIC_ID"

// PendingEpochBump returns why the lane cannot continue from its checkpoint and must be restarted in a new producer
// epoch. The Cause is zero if no restart is needed.
func (l *Lane) PendingEpochBump() EpochBump {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.in.err != nil && l.in.err.Code == codeOtherTopic {
		return EpochBump{Cause: Recreated}
	}
	return l.pos.bump
}

// RejectedForSize reports whether the target has rejected a batch as too large. If the target's size limit has changed
// since, the partition must be restarted. RejectedForSize also returns two sizes in bytes. The first (limit) is the
// size at which batches are split, or 0 if they are not split. The second (size) is the size of the rejected batch, or
// 0 if that batch is within the limit.
func (l *Lane) RejectedForSize() (limit, size int, rejected bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.plan.MaxBatchBytes, l.out.excess, l.rejectedForSizeLocked()
}

func (l *Lane) rejectedForSizeLocked() bool {
	f := l.takeover.Err()
	return f != nil && (f.Code == codeTooLarge || f.Code == codeBeyondSegment)
}

// Halted reports whether the lane has reported a halt and has not yet reported a recovery.
func (l *Lane) Halted() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.pos.halted
}

// TakeReloadRequest reports whether the checkpoint must be reloaded from the store. A reload is requested when a
// response from the target or the store suggests that another worker has started a newer producer epoch. The call
// clears the request, and also returns this worker's checkpoint. The partition keeps retrying in the meantime, because
// the target's response may be out of date.
func (l *Lane) TakeReloadRequest() (c offsets.Checkpoint, reload bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	reload, l.pos.reload = l.pos.reload, false
	return l.pos.checkpoint, reload
}

// Forget unregisters a lane that could not be drained. Responses to its batches may still arrive, but they are not
// committed. The partition's next owner finds those records when it queries the target.
func (m *Mirror) Forget(l *Lane) {
	s := l.stream
	s.mu.Lock()
	if s.lanes[l.plan.Source] == l {
		delete(s.lanes, l.plan.Source)
	}
	delete(s.active, l)
	s.mu.Unlock()
	m.metrics.forget(l.plan.Source.Topic, m.Lanes)
}
