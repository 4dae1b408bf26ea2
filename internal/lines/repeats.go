package lines

import (
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
)

const (
	repeatWindow = time.Minute
	maxRepeats   = 10   // maximum log lines with the same message per repeatWindow
	maxKinds     = 1000 // maximum distinct messages counted per interval; further messages share one counter
)

// repeats counts how many times each message is logged in an interval. Its timer runs only while a summary of
// suppressed lines is pending, so it does not need to be closed.
type repeats struct {
	log hclog.Logger // not rate-limited

	mu         sync.Mutex // guards the fields below
	counts     map[kind]int
	ends       time.Time
	summaryDue bool // lines were suppressed, and a call to summarize is scheduled
}

// kind is the key by which log lines are recognized as repetitions. It excludes the structured log fields, because they
// vary. For example, each connection has a different port.
type kind struct {
	level         hclog.Level
	name, message string
}

// allow counts a line and reports whether it should be written.
func (r *repeats) allow(k kind) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if now := time.Now(); !r.summaryDue && !now.Before(r.ends) {
		clear(r.counts)
		r.ends = now.Add(repeatWindow)
	}
	if r.counts[k] == 0 && len(r.counts) >= maxKinds {
		k = kind{level: k.level, message: "others"}
	}
	r.counts[k]++
	if r.counts[k] <= maxRepeats {
		return true
	}
	if !r.summaryDue {
		r.summaryDue = true
		time.AfterFunc(time.Until(r.ends), r.summarize)
	}
	return false
}

// summarize ends the current rate-limiting interval and logs how many times each message was suppressed.
func (r *repeats) summarize() {
	r.mu.Lock()
	counts := r.counts
	r.counts, r.summaryDue = map[kind]int{}, false
	r.mu.Unlock()
	for k, n := range counts {
		if n > maxRepeats {
			r.log.Log(k.level, "suppressed repeated log lines", "logger", k.name, "line", k.message, "suppressed", n-maxRepeats)
		}
	}
}
