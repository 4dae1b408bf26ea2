package kafkatest

import (
	"fmt"
	"strings"
	"testing"
)

// HasSession reports whether the session with this ID still exists on the server.
func (z *ZooKeeper) HasSession(t testing.TB, id int64) bool {
	t.Helper()
	dump, err := z.sendCommand(t.Context(), "dump")
	if err != nil {
		t.Fatal(err)
	}
	return strings.Contains(dump, fmt.Sprintf("0x%x", id))
}
