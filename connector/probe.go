package connector

import (
	"cmp"
	"context"
	"strings"
	"sync/atomic"

	"github.com/causeway-mirror/causeway/internal/kafka/wire"
)

// probe checks that a cluster responds. Fetch and Produce requests are not enough for that: an idle route sends nothing
// to the target, and a paused route fetches nothing from the source.
type probe struct {
	failure atomic.Pointer[error] // the error of the latest request
}

// check sends a Metadata request without topics.
func (p *probe) check(ctx context.Context, client *wire.Client) {
	request, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	if _, err := client.Metadata(request, []string{}...); err == nil { // nil would list all topics
		p.failure.Store(nil)
	} else if ctx.Err() == nil {
		p.failure.Store(&err)
	}
}

// err returns why the latest request failed, or nil.
func (p *probe) err() error {
	if err := p.failure.Load(); err != nil {
		return *err
	}
	return nil
}

// unreachable returns the cluster ("source" or "target") that cannot be reached and the reason, or empty strings.
//
// One unreachable source broker makes the source count as unreachable, because the log end offsets of that broker's
// partitions are then stale. One unreachable target broker does not make the target count as unreachable. That failure
// is visible in the state and lag of the affected partitions.
func (c *Connector) unreachable() (side, reason string) {
	if err := cmp.Or(c.fetchers.Reachable(), c.sourceProbe.err()); err != nil {
		return "source", withSide("source", err)
	}
	if err := c.targetProbe.err(); err != nil {
		return "target", withSide("target", err)
	}
	return "", ""
}

// withSide returns the message of err, prefixed with "source" or "target". Connection errors already have that prefix,
// and it is not added twice.
func withSide(side string, err error) string {
	if strings.HasPrefix(err.Error(), side) {
		return err.Error()
	}
	return side + ": " + err.Error()
}
