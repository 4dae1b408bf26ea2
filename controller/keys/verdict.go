package keys

// Verdict describes a compacted partition whose keys are not known to be equal on both clusters.
type Verdict struct {
	// Differing is the number of differing keys that the latest comparison has found. If it is 0, the partition is suspect.
	Differing int64
	// Detail has that number, or the cause of the suspicion and the progress of the comparison. It never has a key.
	Detail string
}
