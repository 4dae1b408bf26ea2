package offsets

// Run is a digest of consecutive records of one producer epoch. It allows source and target records to be compared
// without keeping them in memory. Two runs with the same From and Sum have the same records at the same sequence
// numbers.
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
	// This is the SplitMix64 finalizer. Without it, swapping two records would leave the sum unchanged.
	x := digest + uint64(uint32(sequence))*0x9e3779b97f4a7c15
	x = (x ^ x>>30) * 0xbf58476d1ce4e5b9
	x = (x ^ x>>27) * 0x94d049bb133111eb
	r.Sum += x ^ x>>31
	r.Records++
}
