package mirror

// A worker may have ten thousand partitions, most of them idle for hours. Polling each of them several times per second
// would use more CPU than the rest of the worker. Periodic work, such as commits, retries and listing end offsets, is
// therefore done only for the lanes in the active set. A lane is added to that set whenever its state may change, and
// is removed when it has no pending work.

// lock locks the lane and adds it to the active set. Use it instead of l.mu.Lock for any change that may need periodic
// work afterwards, such as a commit or a retry.
func (l *Lane) lock() {
	l.mu.Lock()
	l.activateLocked()
}

func (l *Lane) activateLocked() {
	if !l.active {
		l.active = l.stream.addActive(l)
	}
}

// deactivateLocked removes the lane from the active set if it has no pending work.
func (l *Lane) deactivateLocked() {
	if l.active && l.idleLocked() {
		l.active = false
		l.stream.removeActive(l)
	}
}

func (l *Lane) idleLocked() bool {
	in, o := &l.in, &l.out
	switch {
	case l.closing, l.pos.dirty, l.pos.reload, l.merging.backlog:
		return false
	case in.err != nil, in.retried, len(in.entries) > 0, in.gap > 0, in.awaitCommit > 0, in.withheld && !l.heldLocked():
		return false
	case l.pos.bump.Cause != 0, in.rejected.err != nil, l.listedEndUnconfirmedLocked() && !l.heldLocked():
		return false
	case o.queue.len() > 0, o.inFlight.len() > 0, l.rejectedForSizeLocked():
		return false
	}
	return l.takeover.Producing()
}

// ActiveLanes returns the lanes that may have pending work, in no particular order. Callers need to check only these
// lanes with PendingEpochBump, RejectedForSize, TakeReloadRequest and SourceExhausted.
func (m *Mirror) ActiveLanes() []*Lane {
	var all []*Lane
	for _, s := range m.streams {
		all = append(all, s.listActive()...)
	}
	return all
}

// addActive adds a lane to the active set. It returns false if the lane has been removed from the stream.
func (s *Stream) addActive(l *Lane) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.lanes[l.plan.Source] != l {
		return false
	}
	s.active[l] = struct{}{}
	return true
}

func (s *Stream) removeActive(l *Lane) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.active, l)
}

func (s *Stream) listActive() []*Lane {
	s.mu.Lock()
	defer s.mu.Unlock()
	all := make([]*Lane, 0, len(s.active))
	for l := range s.active {
		all = append(all, l)
	}
	return all
}
