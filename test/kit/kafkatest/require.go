package kafkatest

import (
	"testing"

	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// Require skips the test if real brokers cannot run on this machine, and in short mode.
// Start and Shared call it.
func Require(t testing.TB) {
	t.Helper()
	testkit.NotShort(t)
	for _, version := range []string{Kafka3, Kafka4} {
		err := Missing(version)
		if err == nil {
			_, err = Libs(version)
		}
		if err != nil {
			t.Skipf("no real brokers: %v", err)
		}
	}
}
