package offsets

// Run summarizes a run of records of one producer epoch, so that the source's records and the target's can be compared
// without keeping either in memory. Two runs with the same From and Sum have the same records at the same sequences.
type Run struct {
	// From is the sequence of the first record of the run.
	From int32
	// Records is the number of records that were added.
	Records int64
	// Sum is a hash of the digest and the sequence of each record. It does not include timestamps.
	Sum uint64
}

// Add includes the record with the given sequence and digest. A record before From is ignored.
func (r *Run) Add(sequence int32, digest uint64) {
	if Ahead(r.From, sequence) < 0 {
		return
	}
	// The finalizer of SplitMix64. Without it, two records could swap places and leave the sum unchanged.
	x := digest + uint64(uint32(sequence))*0x9e3779b97f4a7c15
	x = (x ^ x>>30) * 0xbf58476d1ce4e5b9
	x = (x ^ x>>27) * 0x94d049bb133111eb
	r.Sum += x ^ x>>31
	r.Records++
}
