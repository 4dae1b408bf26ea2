package graphite

import (
	"context"
	"fmt"
	"net"
	"strconv"
	"strings"
	"time"

	"github.com/hashicorp/go-hclog"
)

// Sample is the current value of one metric.
type Sample struct {
	Name  string // without the prefix
	Value float64
}

// Config sets the Graphite server and the reporting interval.
type Config struct {
	Address  string // HOST:PORT
	Prefix   string // prepended to every name, followed by a dot
	Interval time.Duration
}

// Reporter periodically sends metrics to Graphite.
type Reporter struct {
	cfg  Config
	log  hclog.Logger
	read func() []Sample
	now  func() time.Time
}

// New returns a Reporter. read returns the current samples.
func New(cfg Config, log hclog.Logger, read func() []Sample) *Reporter {
	return &Reporter{cfg: cfg, log: log, read: read, now: time.Now}
}

// sendTimeout limits the duration of one report.
const sendTimeout = 10 * time.Second

// Run sends a report at each interval until ctx is canceled.
func (r *Reporter) Run(ctx context.Context) {
	tick := time.NewTicker(r.cfg.Interval)
	defer tick.Stop()
	failing := false
	for {
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
		err := r.send(ctx)
		if err != nil && !failing && ctx.Err() == nil { // log only the first of consecutive failures
			r.log.Warn("failed to send metrics to Graphite", "address", r.cfg.Address, "error", err)
		}
		failing = err != nil
	}
}

// send sends one report on a new connection.
func (r *Reporter) send(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, sendTimeout)
	defer cancel()
	var d net.Dialer
	conn, err := d.DialContext(ctx, "tcp", r.cfg.Address)
	if err != nil {
		return err
	}
	deadline, _ := ctx.Deadline()
	if err = conn.SetDeadline(deadline); err == nil {
		_, err = conn.Write([]byte(r.text()))
	}
	if closing := conn.Close(); err == nil {
		err = closing
	}
	return err
}

// text formats one line per sample: the name, the value and the Unix time in seconds.
func (r *Reporter) text() string {
	at := strconv.FormatInt(r.now().Unix(), 10)
	var b strings.Builder
	for _, s := range r.read() {
		fmt.Fprintf(&b, "%s.%s %s %s\n", r.cfg.Prefix, clean(s.Name), strconv.FormatFloat(s.Value, 'f', -1, 64), at)
	}
	return b.String()
}

// clean replaces white space and control characters in a metric name with hyphens, because Graphite would treat them as
// the end of the name.
func clean(name string) string {
	return strings.Map(func(c rune) rune {
		if c <= ' ' {
			return '-'
		}
		return c
	}, name)
}
