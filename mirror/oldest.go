package mirror

import "time"

// oldestQueuedLocked returns the timestamp of the first queued record, which is the oldest fetched record that the
// target has not acknowledged. It returns the zero time if there is no such record or the record has no timestamp. The
// timestamp is read only for a status request, so it adds no work for each batch.
func (l *Lane) oldestQueuedLocked() time.Time {
	q := &l.out.queue
	for i := q.head; i < q.tail; i++ {
		if e := q.at(i); len(e.batch) > 0 {
			return e.firstTime()
		}
	}
	for i := range l.in.entries {
		if e := &l.in.entries[i]; len(e.batch) > 0 {
			return e.firstTime()
		}
	}
	return time.Time{}
}

// firstTime returns the timestamp of the entry's first record. A timestamp in the future is replaced by the time of the
// fetch response.
func (e *entry) firstTime() time.Time {
	if t := e.batch.FirstTime(); !t.After(e.fetched) {
		return t
	}
	return e.fetched
}
