package faults_test

import (
	"testing"
	"time"

	"github.com/causeway-mirror/causeway/test/kit/harness"
	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// restartRate returns the records per second for a test that restarts brokers. A feed takes CPU time from a broker that is
// starting, and builds a backlog meanwhile. Only long runs, which have the machine to themselves, use the full rate.
func restartRate() int { return testkit.Size(600, 3000) }

// startFeed produces about rate records per second. Every fourth step uses transactions and aborts some of them.
func startFeed(t *testing.T, k *kafkatest.Cluster, topic string, rate int) *harness.Feed {
	t.Helper()
	return harness.StartFeed(t, k, func(step int) kafkatest.LoadOptions {
		o := stepOptions(topic, step, rate)
		if step%4 == 3 {
			o.TxnRecords = o.Records / 3
			o.AbortEvery = 2
		}
		return o
	})
}

// stepOptions alternates between half a second of small batches and a burst of large batches. Record sizes and codecs
// vary.
func stepOptions(topic string, step, rate int) kafkatest.LoadOptions {
	records := rate / 4
	o := kafkatest.LoadOptions{
		Topic: topic, First: step * records, Records: records, Headers: step % 3,
		ValueBytes: []int{30, 200, 1000}[step%3],
		Codec:      []string{"lz4", "none", "zstd", "gzip", "snappy"}[step%5],
		BatchBytes: []int{2 << 10, 64 << 10, 8 << 10, 512 << 10}[step%4],
	}
	if step%2 == 0 {
		o.Rate = 2 * records
		// Tiny batches cost the shared broker most of its CPU time, and a slow broker slows down all tests.
		o.Linger = testkit.Size(15*time.Millisecond, 5*time.Millisecond)
	}
	return o
}
