package chaos_test

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/test/kit/harness"
	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// verify checks the target topics and the workers' memory use. Call it after the producers have stopped and the workers
// have caught up.
func (s *environment) verify(t *testing.T) {
	t.Helper()
	for _, topic := range []string{plain, transactional, refunds} {
		if s.feeds[topic] == nil {
			continue
		}
		d := kafkatest.Compare(t, s.source().Bootstrap(), s.target().Bootstrap(), topic, topic+".copy")
		t.Log(topic, d.String())
		if !d.Equal() || d.Records == 0 {
			t.Errorf("%s: the target differs from the source: %s", topic, d)
		}
	}
	report := s.reportedEvents(t)
	deadline := time.Now().Add(testkit.Timeout) // the events of the workers take a few seconds to reach a controller
	for _, topic := range []string{plain, purged, recreatedTopic} {
		copied := s.read(t, topic+".copy")
		records := 0
		for p := range int32(partitions) {
			records += len(copied[p])
			problems := func() []string { return report.check(topic, p, s.feeds[topic].ledger[p], copied[p]) }
			for len(problems()) > 0 && time.Now().Before(deadline) {
				testkit.Sleep(t.Context(), time.Second)
				report = s.reportedEvents(t)
			}
			for _, problem := range problems() {
				t.Errorf("%s-%d: %s", topic, p, problem)
			}
		}
		t.Logf("%s: the target has %d records from %d topic incarnations", topic, records, s.feeds[topic].incarnation+1)
	}
	t.Logf("events: %d skipped ranges, %d spills, %d full disks", len(report.skipped), report.spilled, report.full)
	for _, a := range s.actors() {
		t.Logf("%s: peak memory %d MiB", a.Name, a.peak>>20)
	}
	for _, w := range s.workers {
		if w.peak > memory<<20 {
			t.Errorf("%s exceeded its memory limit: %d MiB", w.Name, w.peak>>20)
		}
	}
}

// reportedEvents collects the events that the workers reported. It reads events about skipped offsets from the
// controller's API, as an operator would. It reads all other events from the logs.
func (s *environment) reportedEvents(t *testing.T) eventReport {
	t.Helper()
	report := s.logged(t)
	report.skipped = latest(s.controllers[0].api.Events("range_skipped"))
	return report
}

// eventReport holds the events that the mirror reported.
type eventReport struct {
	skipped   []harness.Event // of type range_skipped
	uncertain []harness.Event // of type duplicates_possible
	recreated []harness.Event // of type topic_recreated

	spilled, full int // number of spill_started and disk_full events
}

// check compares the records produced to a source partition with the records on the target. It identifies each record
// by its number, and returns the first few differences.
//
// A record may be missing from the target in two cases: an event reports its offset as skipped, or the source topic was
// deleted before the record was mirrored. A skipped record may still be on the target, but only if a
// duplicates_possible event includes its offset. This happens when a worker is killed with records in flight and the
// source then deletes those records. The next worker cannot determine whether they were written.
func (d *eventReport) check(topic string, p int32, given []entry, copied []int) (problems []string) {
	const few = 5
	indexOf := make(map[int]int, len(given)) // maps a record number to its index in the list of source records
	for i, e := range given {
		indexOf[e.number] = i
	}
	present := make([]bool, len(given))
	last := -1
	for i, number := range copied {
		at, known := indexOf[number]
		switch {
		case !known:
			problems = append(problems, fmt.Sprintf("target record %d has number %d, which the source never acknowledged", i, number))
		case present[at]:
			problems = append(problems, fmt.Sprintf("target record %d is a duplicate of number %d", i, number))
		case at < last:
			problems = append(problems, fmt.Sprintf("target record %d, number %d, comes after number %d", i, number, given[last].number))
		case last >= 0 && given[at].incarnation != given[last].incarnation && !about(d.recreated, topic, p):
			problems = append(problems, fmt.Sprintf("no event reports that the topic was recreated at number %d", number))
		}
		if known {
			present[at] = true
			last = max(last, at)
		}
		if len(problems) >= few {
			return problems
		}
	}
	// Report only once that records were wrongly marked as skipped. Repeated reports would hide later data loss.
	overstated := false
	for i, e := range given {
		reported := covers(d.skipped, topic, p, e.offset)
		switch {
		case present[i] && reported && !overstated && !d.mayBeWritten(topic, p, e.offset):
			overstated = true
			problems = append(problems, fmt.Sprintf("offset %d is reported as skipped but is on the target", e.offset))
		case !present[i] && !reported && !deletedEnd(given, present, i):
			problems = append(problems, fmt.Sprintf("offset %d, number %d of incarnation %d, is lost", e.offset, e.number, e.incarnation))
		}
		if len(problems) >= few {
			return problems
		}
	}
	return problems
}

// mayBeWritten reports whether a skipped record may be on the target anyway. That is the case if a duplicates_possible
// event covers the record's offset, or the first offset after the skipped range. A worker reports the latter when it
// starts a new producer epoch and finds records that the previous worker wrote (docs/adr/013).
func (d *eventReport) mayBeWritten(topic string, p int32, offset int64) bool {
	return covers(d.uncertain, topic, p, offset) || slices.ContainsFunc(d.skipped, func(gap harness.Event) bool {
		return covers([]harness.Event{gap}, topic, p, offset) && covers(d.uncertain, topic, p, gap.LastOffset+1)
	})
}

// latest keeps only the newest event for each range of skipped offsets. Events with the same last offset describe the
// same range. A newer event reports a smaller range if some of the records turn out to be on the target.
func latest(all []harness.Event) []harness.Event {
	return slices.DeleteFunc(slices.Clone(all), func(e harness.Event) bool {
		return slices.ContainsFunc(all, func(later harness.Event) bool {
			return later.ID > e.ID && later.LastOffset == e.LastOffset && about([]harness.Event{later}, e.Topic, e.Partition)
		})
	})
}

func about(all []harness.Event, topic string, p int32) bool {
	return slices.ContainsFunc(all, func(e harness.Event) bool { return e.Topic == topic && e.Partition == p })
}

// covers reports whether any of the events includes the offset.
func covers(all []harness.Event, topic string, p int32, offset int64) bool {
	return slices.ContainsFunc(all, func(e harness.Event) bool {
		return about([]harness.Event{e}, topic, p) && e.FirstOffset <= offset && offset <= e.LastOffset
	})
}

// deletedEnd reports whether record i was lost because its source topic was deleted before the mirror reached the end
// of the log.
func deletedEnd(given []entry, present []bool, i int) bool {
	if given[i].incarnation == given[len(given)-1].incarnation {
		return false
	}
	for j := i + 1; j < len(given) && given[j].incarnation == given[i].incarnation; j++ {
		if present[j] {
			return false
		}
	}
	return true
}

var logged = regexp.MustCompile(`event: .*?: type=(\S+) .* topic=(\S+) partition=(\d+)(?: first_offset=(\d+) last_offset=(\d+))?`)

// logged reads events from the workers' logs. After a worker restarts, its logs are the only place that still has the
// non-error events.
func (s *environment) logged(t *testing.T) (d eventReport) {
	t.Helper()
	for _, w := range s.workers {
		text, err := os.ReadFile(filepath.Join(w.Dir, "out.log"))
		require.NoError(t, err)
		for _, found := range logged.FindAllStringSubmatch(string(text), -1) {
			number := func(i int) int64 {
				n, _ := strconv.ParseInt(found[i], 10, 64) // an absent offset becomes 0
				return n
			}
			e := harness.Event{Type: found[1], Topic: found[2], Partition: int32(number(3)), FirstOffset: number(4), LastOffset: number(5)}
			switch e.Type {
			case "topic_recreated":
				d.recreated = append(d.recreated, e)
			case "duplicates_possible":
				d.uncertain = append(d.uncertain, e)
			case "spill_started":
				d.spilled++
			}
		}
		d.full += strings.Count(string(text), ": type=disk_full ") // this event has no partition
	}
	return d
}

// read returns the numbers of all records of a target topic by partition, in order.
func (s *environment) read(t *testing.T, topic string) map[int32][]int {
	t.Helper()
	out := map[int32][]int{}
	for _, r := range slices.Concat(kafkatest.Records(t, s.target().Bootstrap(), topic)...) {
		number, err := strconv.Atoi(string(r.Value[:12]))
		require.NoError(t, err)
		out[r.Partition] = append(out[r.Partition], number)
	}
	return out
}

// TestVerificationDetectsEachError tests the check function with each way in which the target can be wrong. The source
// is one partition with three records; in some cases its topic is recreated and gets three more.
func TestVerificationDetectsEachError(t *testing.T) {
	of := func(first, last int64) []harness.Event {
		return []harness.Event{{Topic: purged, FirstOffset: first, LastOffset: last}}
	}
	one := []entry{{0, 10, 0}, {1, 11, 0}, {2, 12, 0}}
	two := append(slices.Clone(one), entry{0, 20, 1}, entry{1, 21, 1}, entry{2, 22, 1})
	for name, c := range map[string]struct {
		given    []entry
		copied   []int
		reported eventReport
		want     string // the only expected difference, or empty
	}{
		"complete":                          {one, []int{10, 11, 12}, eventReport{}, ""},
		"lost":                              {one, []int{10, 12}, eventReport{}, "offset 1, number 11 of incarnation 0, is lost"},
		"lost at the end":                   {one, []int{10, 11}, eventReport{}, "offset 2, number 12 of incarnation 0, is lost"},
		"twice":                             {one, []int{10, 11, 11, 12}, eventReport{}, "target record 2 is a duplicate of number 11"},
		"disordered":                        {one, []int{10, 12, 11}, eventReport{}, "target record 2, number 11, comes after number 12"},
		"foreign":                           {one, []int{10, 11, 12, 99}, eventReport{}, "target record 3 has number 99, which the source never acknowledged"},
		"reported gap":                      {one, []int{10, 12}, eventReport{skipped: of(1, 1)}, ""},
		"reported gap too wide":             {one, []int{10, 11}, eventReport{skipped: of(1, 2)}, "offset 1 is reported as skipped but is on the target"},
		"possible duplicates in the gap":    {one, []int{10, 11}, eventReport{skipped: of(1, 2), uncertain: of(1, 2)}, ""},
		"possible duplicates after the gap": {one, []int{10, 11}, eventReport{skipped: of(1, 2), uncertain: of(3, 3)}, ""},
		"recreated":                         {two, []int{10, 11, 20, 21, 22}, eventReport{recreated: of(0, 0)}, ""},
		"recreated without an event":        {two, []int{10, 20, 21, 22}, eventReport{}, "no event reports that the topic was recreated at number 20"},
		"recreated with a loss":             {two, []int{10, 12, 20, 21, 22}, eventReport{recreated: of(0, 0)}, "offset 1, number 11 of incarnation 0, is lost"},
		"recreated with a lost tail":        {two, []int{10, 20, 21}, eventReport{recreated: of(0, 0)}, "offset 2, number 22 of incarnation 1, is lost"},
	} {
		t.Run(name, func(t *testing.T) {
			var want []string
			if c.want != "" {
				want = []string{c.want}
			}
			require.Equal(t, want, c.reported.check(purged, 0, c.given, c.copied))
		})
	}
}
