package finding

import "strings"

// The findings of a plan are stored in one row. Kafka clients and gateways choose the names in them, and a failover could
// not continue if the store rejected that row. The limits apply to the text as JSON.
const (
	maxSubjectBytes = 26 << 10 // of all subjects of a finding; status.MaxSubjects partitions always fit
	maxNameBytes    = 1 << 10  // of one subject in a message
	maxDetailBytes  = 2 << 10
)

// storedRuneSize returns an upper bound of the size of a character in a JSON string.
func storedRuneSize(r rune) int {
	if r < ' ' || r > '~' || strings.ContainsRune(`"\<>&`, r) {
		return len(`\u0000`)
	}
	return 1
}

func storedSize(text string) (size int) {
	for _, r := range text {
		size += storedRuneSize(r)
	}
	return size
}

// shorten cuts a text whose storedSize exceeds a limit.
func shorten(text string, limit int) string {
	for i, r := range text {
		limit -= storedRuneSize(r)
		if limit < 0 {
			return text[:i] + "..."
		}
	}
	return text
}
