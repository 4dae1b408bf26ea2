package faults_test

import (
	"crypto/rand"
	"fmt"
	"os"
	"regexp"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/causeway-mirror/causeway/test/kafkatest"
	"github.com/causeway-mirror/causeway/test/testkit"
)

// peak returns the peak resident memory of the process in bytes, without the pages of the program file (VmHWM and
// RssFile in proc(5)). The Go runtime does not count those pages toward its limit, and the kernel can reclaim them.
func (m *mirrorProcess) peak(t *testing.T) int {
	t.Helper()
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", m.run.Pid()))
	require.NoError(t, err)
	size := func(field string) int {
		found := regexp.MustCompile(`(?m)^` + field + `:\s+(\d+) kB$`).FindSubmatch(status)
		require.NotNil(t, found, string(status))
		kilobytes, err := strconv.Atoi(string(found[1]))
		require.NoError(t, err)
		return kilobytes << 10
	}
	return size("VmHWM") - size("RssFile")
}

// TestC30ManyLargeBatchesInLittleMemory mirrors batches whose total size exceeds the memory limit. Resident memory may
// exceed the limit by at most a quarter. Long test runs use 10,000 partitions and separate brokers. They also check that
// the limit reduces throughput by at most 20%.
func TestC30ManyLargeBatchesInLittleMemory(t *testing.T) {
	testkit.Integration(t)
	testkit.Alone(t)
	h := largeTopics{source: kafkatest.Shared(t, kafkatest.Kafka4), topics: rounds(1, 4), partitions: rounds(800, 2500)}
	target := func() *kafkatest.Cluster { return h.source }
	if testkit.Long() { // so many partitions bring a broker close to its file and mmap limits, and delay its heartbeats
		large := kafkatest.Options{Heap: "3g", Config: map[string]string{"broker.session.timeout.ms": "300000"}}
		h.source = kafkatest.Start(t, large)
		target = func() *kafkatest.Cluster { return kafkatest.Start(t, large) }
	}
	h.write(t)
	memory := rounds(128, 768) // MiB
	to := target()
	tight := h.copy(t, to, memory)
	t.Logf("mirrored %d MiB in %v with a memory limit of %d MiB; peak %d MiB", h.bytes()>>20, tight.took, memory, tight.peak>>20)
	require.Less(t, tight.peak, memory<<20*5/4)
	for i := range h.topics {
		requireCopy(t, h.source.Bootstrap(), to.Bootstrap(), h.topic(i), h.topic(i)+".copy", int64(h.partitions))
	}
	if !testkit.Long() {
		return // a short run is too brief to compare throughput
	}
	free := h.copy(t, target(), 16<<10)
	t.Logf("took %v with ample memory; peak %d MiB", free.took, free.peak>>20)
	require.Less(t, tight.took.Seconds(), free.took.Seconds()/0.8, "the memory limit of 768 MiB reduced throughput by more than 20 percent")
}

// largeTopics is a set of topics with one 256 KiB batch in each partition. It uses several topics because the Kafka
// controller creates at most 10,000 partitions in one request.
type largeTopics struct {
	source             *kafkatest.Cluster
	topics, partitions int // number of topics, and partitions per topic
}

const largeBatchBytes = 256 << 10

func (*largeTopics) topic(i int) string { return fmt.Sprintf("heavy-%d", i) }

func (h *largeTopics) bytes() int { return h.topics * h.partitions * largeBatchBytes }

func (h *largeTopics) write(t *testing.T) {
	t.Helper()
	noise := make([]byte, largeBatchBytes-100) // the rest is the batch's header
	_, err := rand.Read(noise)
	require.NoError(t, err)
	cl := h.source.Client(t, kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerBatchCompression(kgo.NoCompression()))
	for i := range h.topics {
		h.source.CreateTopic(t, h.topic(i), h.partitions, map[string]string{"segment.index.bytes": "4096"})
		for p := range int32(h.partitions) {
			require.NoError(t, cl.ProduceSync(t.Context(), &kgo.Record{Topic: h.topic(i), Partition: p, Value: noise}).FirstErr())
		}
	}
}

// copyResult holds the measurements of one mirror run.
type copyResult struct {
	took time.Duration // time to copy from 10% to 90% of the records, which excludes startup and the final wait
	peak int           // peak resident memory in bytes
}

// copy mirrors all topics to a cluster that does not have them yet. The mirror runs with the given memory limit, in
// MiB. The function logs how evenly the partitions progress.
func (h *largeTopics) copy(t *testing.T, to *kafkatest.Cluster, memory int) copyResult {
	t.Helper()
	for i := range h.topics {
		to.CreateTopic(t, h.topic(i)+".copy", h.partitions, map[string]string{"segment.index.bytes": "4096"})
	}
	m := newMirrorProcess(t, fmt.Sprintf("mirror-%d", memory), routeFlags(h.source.Bootstrap(), to.Bootstrap(), `heavy-[0-9]+`, "--rename", "{topic}.copy",
		"--memory", fmt.Sprintf("%dMiB", memory))...)
	m.start(t)
	var started, ended time.Time
	all := h.topics * h.partitions
	shared := false
	for deadline := time.Now().Add(4 * time.Minute); ended.IsZero(); sleep(t, time.Duration(rounds(50, 250))*time.Millisecond) {
		require.True(t, time.Now().Before(deadline), "not copied in time")
		done := h.done(t, m)
		now := time.Now()
		sum := 0
		for _, n := range done {
			sum += n
		}
		if started.IsZero() && sum >= all/10 {
			started = now
		}
		if !shared && sum >= all/2 {
			shared = true
			t.Logf("%d of %d batches mirrored; per tenth of the partitions: %v", sum, all, done)
		}
		if sum >= all*9/10 {
			ended = now
		}
	}
	for i := range h.topics {
		m.caughtUp(t, h.topic(i))
	}
	c := copyResult{took: ended.Sub(started), peak: m.peak(t)}
	m.stop(t)
	return c
}

// done counts the partitions that have no lag, grouped into ten ranges of partition numbers.
func (h *largeTopics) done(t *testing.T, m *mirrorProcess) (tenths [10]int) {
	t.Helper()
	_, body := get(t, m.api(t)+"/metrics")
	for _, lag := range regexp.MustCompile(`(?m)^causeway_lag_records\{partition="(\d+)",route="[^"]*",topic="[^"]*"\} (\d+)$`).FindAllStringSubmatch(body, -1) {
		if p, err := strconv.Atoi(lag[1]); err == nil && lag[2] == "0" {
			tenths[p*10/h.partitions]++
		}
	}
	return tenths
}
