package wire

import (
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// ReplaceIfSilent lets the cluster's network.Monitor close the connection when a response is overdue although the broker
// responds to pings. The request may only be slow, so the Monitor first calls repeatable, which must report whether all
// in-flight requests are safe to send again. The requests then fail with network.ErrSilent.
func (c *Conn) ReplaceIfSilent(repeatable func() bool) { c.repeatable.Store(&repeatable) }

// PingOverdue reports whether the broker is not responding to pings either; see network.Socket.PingOverdue.
func (c *Conn) PingOverdue() bool { return c.watched.PingOverdue() }

// ResponseDue implements network.Owner.
func (c *Conn) ResponseDue() time.Time {
	c.mu.Lock()
	w := c.waiting.head
	due := c.waiting.since
	if c.throttledUntil.After(due) {
		due = c.throttledUntil
	}
	c.mu.Unlock()
	if repeatable := c.repeatable.Load(); w == nil || w.delayable || repeatable == nil || !(*repeatable)() {
		return time.Time{}
	}
	if w.key == keyFetch {
		return due.Add(w.timeout - c.cfg.RequestTimeout) // the request's max wait
	}
	return due
}

// KeepAlive implements network.Owner. Closing idle connections instead would add a TLS handshake and a login to the
// latency of every quiet topic.
func (c *Conn) KeepAlive() {
	if c.oldest() != nil || c.Throttled() > 0 {
		return
	}
	// The broker shows the client software of the latest ApiVersions request in its metrics.
	req := &kmsg.ApiVersionsRequest{
		Version:               min(c.MaxVersion(keyAPIVersions), 3),
		ClientSoftwareName:    "causeway",
		ClientSoftwareVersion: "1",
	}
	if req.Version >= 0 {
		go func() { _, _ = c.call(c.life, req) }() // a failure closes the connection
	}
}
