package cli

import (
	"context"
	"fmt"
	"io"
	"sync"
	"time"

	"github.com/causeway-mirror/causeway/controller/cutover"
	"github.com/causeway-mirror/causeway/controller/cutover/planstate"
	"github.com/causeway-mirror/causeway/controller/summary"
	"github.com/causeway-mirror/causeway/internal/backoff"
	"github.com/causeway-mirror/causeway/internal/human"
)

const (
	// briefWait is how long a command may wait without writing that to a pipe.
	briefWait = 3 * time.Second
	// waitReminder is the interval at which a wait is written to a pipe again.
	waitReminder = 30 * time.Second
)

// waitLine shows what a command is waiting for. A terminal has one line, which is redrawn. A pipe gets one line in each
// waitReminder, because the names and the counts in a cause can change all the time.
type waitLine struct {
	screen  *screen
	began   time.Time
	shown   string
	shownAt time.Time
}

func newWaitLine(w io.Writer, now time.Time) *waitLine {
	return &waitLine{screen: newScreen(w), began: now}
}

// show replaces the line. deadline may be zero.
func (l *waitLine) show(cause string, deadline, now time.Time) {
	line := cause + summary.TimeLeft(deadline, now)
	due := now.Sub(l.began) >= briefWait && now.Sub(l.shownAt) >= waitReminder
	if l.screen.terminal {
		due = line != l.shown
	}

	if due {
		l.shown = line
		l.shownAt = now
		l.screen.show(line)
	}
}

// report is like show for a cause that must stay readable in full, such as an error.
func (l *waitLine) report(cause string, now time.Time) {
	if cause != l.shown && now.Sub(l.shownAt) >= progressPlain {
		l.shown = cause
		l.shownAt = now
		l.screen.printf("%s", cause)
	}
}

// clear removes the line from a terminal.
func (l *waitLine) clear() {
	if l.screen.terminal && l.shown != "" {
		l.screen.show("")
	}
}

// showWait shows the cause of a wait until the returned function is called.
func showWait(ctx context.Context, w io.Writer, cause func() string, deadline time.Time) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	line := newWaitLine(w, time.Now())
	var showing sync.WaitGroup
	showing.Go(func() {
		for backoff.Sleep(ctx, time.Second) {
			line.show(cause(), deadline, time.Now())
		}
	})
	return func() {
		cancel()
		showing.Wait()
		line.clear()
	}
}

// planProgress shows the progress of a plan.
type planProgress struct {
	*waitLine

	details  bool // each step gets a line, and the running one has everything that it is waiting for
	finished int  // the number of steps that were printed as done
	topics   int  // the number of topics that were printed as finished
	released bool // it was printed that the clients may start
}

func (s *planProgress) update(p *cutover.Plan, now time.Time) {
	// Only the clients of topics that move are waiting for this line. After any other cutover, the report is early enough.
	clientsWait := p.Kind.HasDestination() && len(p.Remaining) > 0 && p.Next != ""
	if n := len(p.Topics) - len(p.Remaining); n > s.topics && clientsWait {
		s.topics = n
		s.screen.printf("%d of %d topics are finished; not finished: %s. For the finished topics: %s",
			n, len(p.Topics), human.FirstNames(p.Remaining), p.Next)
	}

	// A plan that ends at once gives the same advice with its result.
	if p.StartClients != "" && !s.released && now.Sub(s.began) >= briefWait {
		s.released = true
		s.screen.printf("%s", p.StartClients)
	}

	switch {
	case s.details:
		s.printSteps(p.Steps, now)
	case !p.State.Finished():
		s.show(summary.Activity(p), p.Deadline, now)
	}
}

func (s *planProgress) printSteps(steps []planstate.Step, now time.Time) {
	for ; s.finished < len(steps); s.finished++ {
		step := steps[s.finished]
		line := fmt.Sprintf("[%d/%d] %s: ", s.finished+1, len(steps), step.Description)
		if step.State != planstate.Done {
			if step.State == planstate.Running && step.Detail != "" {
				s.report(line+step.Detail, now)
			}
			return
		}
		s.screen.printf("%sdone", line)
	}
}
