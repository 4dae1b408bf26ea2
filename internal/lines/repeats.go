package lines

import (
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
)

const (
	repeatWindow = time.Minute
	mostRepeats  = 10   // lines of a kind in a window
	mostKinds    = 1000 // in a window; further ones count as one
)

// repeats counts the lines of a window by kind. It has a timer only while there is something to tell, so nobody has to end it.
type repeats struct {
	log hclog.Logger // not limited

	mu     sync.Mutex // guards what follows
	counts map[kind]int
	ends   time.Time
	owing  bool // lines were left out: tell will end the window
}

// kind is what makes lines repetitions of each other. Their fields are not part of it: each connection has another port.
type kind struct {
	level         hclog.Level
	name, message string
}

// takes counts a line, and says whether it is to be written.
func (r *repeats) takes(k kind) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if now := time.Now(); !r.owing && !now.Before(r.ends) {
		clear(r.counts)
		r.ends = now.Add(repeatWindow)
	}
	if r.counts[k] == 0 && len(r.counts) >= mostKinds {
		k = kind{level: k.level, message: "others"}
	}
	r.counts[k]++
	if r.counts[k] <= mostRepeats {
		return true
	}
	if !r.owing {
		r.owing = true
		time.AfterFunc(time.Until(r.ends), r.tell)
	}
	return false
}

// tell ends a window, and says what was left out in it.
func (r *repeats) tell() {
	r.mu.Lock()
	counts := r.counts
	r.counts, r.owing = map[kind]int{}, false
	r.mu.Unlock()
	for k, n := range counts {
		if n > mostRepeats {
			r.log.Log(k.level, "repeated lines were left out", "logger", k.name, "line", k.message, "left_out", n-mostRepeats)
		}
	}
}
