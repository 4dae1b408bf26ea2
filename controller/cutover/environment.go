package cutover

import (
	"context"

	"github.com/causeway-mirror/causeway/controller/cutover/copyscan"
	"github.com/causeway-mirror/causeway/controller/cutover/history"
	"github.com/causeway-mirror/causeway/controller/cutover/observe"
	"github.com/causeway-mirror/causeway/controller/gaps"
	"github.com/causeway-mirror/causeway/controller/gateways"
	"github.com/causeway-mirror/causeway/controller/groupsync"
)

// environment has the components that steps use during one term of leadership. It does not include the engine. A step
// must change the state of the opposite direction only through the interface direction.
type environment struct {
	Deps

	cfg Config
	own direction

	observer   *observe.Observer
	promotions *history.Store
	gaps       *gaps.Table
	finder     *gaps.Finder
	watcher    *gaps.Watcher
	scanner    *copyscan.Scanner
	registry   *gateways.Registry
	inspector  *gateways.Inspector
}

// opposite returns the opposite direction, which is nil unless this process leads it, and whether it exists. It does
// no I/O.
func (e *environment) opposite() (other direction, exists bool) {
	manager, exists := e.Opposite.Manager()
	if current := manager.loaded(); current != nil {
		return current.env.own, exists
	}
	return nil, exists
}

// directions returns the current state of both directions. It does no I/O.
func (e *environment) directions() directions {
	opposite, exists := e.opposite()
	both := directions{own: e.own.snapshot(), oppositeExists: exists}
	if opposite != nil {
		both.opposite = opposite.snapshot()
	}
	return both
}

// syncGroups runs a round of group sync. It returns nil if group sync is off.
func (e *environment) syncGroups(ctx context.Context, withSource bool) (synced *groupsync.Status, err error) {
	if e.Groups != nil {
		synced, err = e.Groups.SyncNow(ctx, groupsync.Request{WithoutSource: !withSource})
	}
	return synced, err
}

// lastSync returns the result of the latest round of group sync, or nil.
func (e *environment) lastSync() (synced *groupsync.Status) {
	if e.Groups != nil {
		synced, _ = e.Groups.Status() // it fails only outside the term
	}
	return synced
}
