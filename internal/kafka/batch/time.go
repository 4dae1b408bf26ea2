package batch

import "time"

// FirstTime returns the timestamp of the first record without decoding the batch, or the zero time if the record has no
// timestamp. If the log cleaner has replaced the base timestamp with a delete horizon (KIP-534), it returns the highest
// timestamp in the batch.
func (b Batch) FirstTime() time.Time {
	millis := min(b.BaseTimestamp(), b.MaxTimestamp()) // HasDeleteHorizon cannot be used, because Patch clears the flag
	if b.AppendTime() {
		millis = b.MaxTimestamp()
	}
	if millis <= 0 {
		return time.Time{}
	}
	return time.UnixMilli(millis)
}
