package kafkatest

import (
	"testing"
)

// Replays judges a copy that was made with at-least-once delivery. Each target partition may jump back in its source
// partition, but must never jump forward, and must end with the source's last record. Otherwise the test fails. The
// source records must be distinct. The result has the number of repeated records for each jump back.
func Replays(t testing.TB, src, dst []string, topic, toTopic string) (repeated []int) {
	t.Helper()
	copies := Records(t, dst, toTopic)
	for p, originals := range Records(t, src, topic) {
		index := make(map[uint64]int, len(originals))
		for i, r := range originals {
			index[fingerprint(r, true)] = i
		}
		next := 0
		for _, r := range copies[p] {
			at, found := index[fingerprint(r, true)]
			switch {
			case !found:
				t.Fatalf("partition %d: the record at target offset %d is not in the source", p, r.Offset)
			case at > next:
				t.Fatalf("partition %d: target offset %d has source record %d, but the next one is %d", p, r.Offset, at, next)
			case at < next:
				repeated = append(repeated, next-at)
			}
			next = at + 1
		}
		if next != len(originals) {
			t.Fatalf("partition %d: the target ends after source record %d of %d", p, next, len(originals))
		}
	}
	return repeated
}
