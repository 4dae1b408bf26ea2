package demo

import (
	"slices"
	"sync"
	"time"
)

// stalledAfter is the time without a record after which a client counts as stalled.
const stalledAfter = 2 * time.Second

// Counts are numbers of records of one or more applications.
type Counts struct {
	Written  int `json:"written"`  // acknowledged to the producer, or seen by a reader
	Read     int `json:"read"`     // read by the group at least once
	Repeated int `json:"repeated"` // further reads by the group
	// Missed records are on the application's cluster, but the group has read a later record of the partition without them.
	Missed int `json:"missed"`
	// Stranded records were written, but the application's cluster lacked them at the last audit.
	Stranded int `json:"stranded"`
	// Duplicates are further copies of a record that the application's cluster had at the last audit.
	Duplicates int `json:"duplicates"`
}

// add adds other, multiplied by sign.
func (c *Counts) add(other Counts, sign int) {
	c.Written += sign * other.Written
	c.Read += sign * other.Read
	c.Repeated += sign * other.Repeated
	c.Missed += sign * other.Missed
	c.Stranded += sign * other.Stranded
	c.Duplicates += sign * other.Duplicates
}

// recordState is a set of facts about one record.
type recordState uint8

const (
	written recordState = 1 << iota
	read
	stranded
)

// ledger records what has happened to each record of one application. Records are numbered from 0. Record n is written
// to partition n modulo partitions, after all records of that partition with lower numbers.
type ledger struct {
	mu                 sync.Mutex
	records            []recordState // by number
	repeated           int
	duplicates         int
	producer, consumer activity
}

// activity is when a client has handled records.
type activity struct {
	last         time.Time
	longestPause time.Duration
}

func (a *activity) note(now time.Time) {
	if !a.last.IsZero() {
		a.longestPause = max(a.longestPause, now.Sub(a.last))
	}
	a.last = now
}

// reserve returns the first of n unused record numbers.
func (l *ledger) reserve(n int) (first int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	first = len(l.records)
	l.records = append(l.records, make([]recordState, n)...)
	return first
}

// acknowledged notes that the cluster has committed n records, starting with the number first.
func (l *ledger) acknowledged(first, n int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for i := range n {
		l.records[first+i] |= written
	}
	l.producer.note(time.Now())
}

// consumed notes that the group has read a record.
func (l *ledger) consumed(number int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.records[number]&read != 0 {
		l.repeated++
	}
	l.records[number] |= written | read // the producer's acknowledgement can be lost
	l.consumer.note(time.Now())
}

// writtenEnd returns the number after that of the last written record.
func (l *ledger) writtenEnd() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	end := len(l.records)
	for end > 0 && l.records[end-1]&written == 0 {
		end--
	}
	return end
}

// audited notes which of the first len(copies) records the application's cluster has. copies has the number of copies of
// each record. If retention has deleted the start of a partition, its records before the first copy are not judged.
func (l *ledger) audited(copies []int, trimmed [partitions]bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.duplicates = 0
	for number, n := range copies {
		state := &l.records[number]
		switch {
		case n > 0:
			trimmed[number%partitions] = false
			*state = *state&^stranded | written
			l.duplicates += n - 1
		case *state&written != 0 && !trimmed[number%partitions]:
			*state |= stranded
		}
	}
}

func (l *ledger) counts() Counts {
	l.mu.Lock()
	defer l.mu.Unlock()
	counts := Counts{Repeated: l.repeated, Duplicates: l.duplicates}
	var readLater [partitions]bool
	for number, state := range slices.Backward(l.records) {
		if state&written != 0 {
			counts.Written++
		}
		if state&stranded != 0 {
			counts.Stranded++
		}
		if state&read != 0 {
			counts.Read++
			readLater[number%partitions] = true
		}
		if state == written && readLater[number%partitions] {
			counts.Missed++
		}
	}
	return counts
}

// hasReadFrom reports whether the group has read a record with at least this number in every partition.
func (l *ledger) hasReadFrom(first int) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	found := map[int]bool{}
	for number := first; number < len(l.records) && len(found) < partitions; number++ {
		if l.records[number]&read != 0 {
			found[number%partitions] = true
		}
	}
	return len(found) == partitions
}

// idleFor returns for how long the producer or the group has had no record, whichever is longer.
func (l *ledger) idleFor() time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	return max(time.Since(l.producer.last), time.Since(l.consumer.last))
}

// takePauses returns the longest times between two records since its last call.
func (l *ledger) takePauses() (producer, consumer time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	producer = l.producer.longestPause
	consumer = l.consumer.longestPause
	l.producer.longestPause = 0
	l.consumer.longestPause = 0
	return producer, consumer
}

func (l *ledger) isReserved(number int) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return number >= 0 && number < len(l.records)
}
