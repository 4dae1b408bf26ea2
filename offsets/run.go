package offsets

// Run is a hash of a range of consecutive records of one producer epoch. It allows source and target records to be
// compared without keeping them in memory. Two Run values with the same From and Sum describe the same records at the
// same sequence numbers.
type Run struct {
	// From is the sequence number of the first record in the range.
	From int32
	// Records is the number of records that were added.
	Records int64
	// Sum is a hash over each record's content digest and sequence number. It does not include timestamps.
	Sum uint64
}

// Add adds a record, given by its sequence number and content digest, to the hash. Records before the start of the
// range (From) are ignored.
func (r *Run) Add(sequence int32, digest uint64) {
	if Ahead(r.From, sequence) < 0 {
		return
	}
	// This is the SplitMix64 finalizer. Without it, swapping two records would leave the sum unchanged.
	x := digest + uint64(uint32(sequence))*0x9e3779b97f4a7c15
	x = (x ^ x>>30) * 0xbf58476d1ce4e5b9
	x = (x ^ x>>27) * 0x94d049bb133111eb
	r.Sum += x ^ x>>31
	r.Records++
}
