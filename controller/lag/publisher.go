package lag

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/kafka/errclass"
	"github.com/causeway-mirror/causeway/internal/kafka/groups"
	"github.com/causeway-mirror/causeway/internal/route"
)

// ErrInUse means that the group belongs to an application or to another route.
var ErrInUse = errors.New("the group is in use")

const (
	tagPrefix      = "causeway-progress "
	publishTimeout = 30 * time.Second
)

// Tag returns the metadata string of the offsets that a route commits. It includes the ID of the target cluster, because
// routes with default cluster names all have the same name.
func Tag(r route.Route, targetClusterID string) string {
	return tagPrefix + r.String() + " " + targetClusterID
}

// IsTag reports whether an offset with this metadata string was committed by the Publisher of any route.
func IsTag(metadata string) bool { return strings.HasPrefix(metadata, tagPrefix) }

// CheckUnused returns an error that wraps ErrInUse unless the route with the given tag may write to the group.
func CheckUnused(g groups.Contents, tag string) error {
	if g.Joined {
		return fmt.Errorf("%w: consumers have joined it", ErrInUse)
	}
	for _, p := range slices.SortedFunc(maps.Keys(g.Offsets), route.Partition.Compare) {
		switch metadata := g.Offsets[p].Metadata; {
		case metadata == tag:
		case IsTag(metadata):
			return fmt.Errorf("%w: it holds the progress of another route (%s)",
				ErrInUse, strings.TrimPrefix(metadata, tagPrefix))
		default:
			return fmt.Errorf("%w: its offset for %s was committed by another client", ErrInUse, p)
		}
	}
	return nil
}

// GroupClient is the group API of the source cluster. *groups.Client implements it.
type GroupClient interface {
	InspectGroup(ctx context.Context, group string) (groups.Contents, error)
	CommitGroup(ctx context.Context, group string, offsets groups.Offsets, skipUnknown bool) error
	DeleteGroupOffsets(ctx context.Context, group string, parts []route.Partition) error
}

// GroupState is the progress of a route.
type GroupState struct {
	// Tag is the result of the function Tag for the route.
	Tag string
	// Offsets has an entry for every mirrored partition: the next source offset to copy, or NoOffset if it is unknown.
	Offsets map[route.Partition]route.Offset
}

// Publisher commits the progress of one route. It is not safe for concurrent use.
type Publisher struct {
	group    string
	source   GroupClient
	events   *events.Log
	reported map[string]bool // the kinds of failure that were reported since the last success
}

// NewPublisher returns a Publisher that commits to the named group, and reports failures to log.
func NewPublisher(group string, source GroupClient, log *events.Log) *Publisher {
	return &Publisher{group: group, source: source, events: log, reported: map[string]bool{}}
}

// Publish commits all known offsets, and deletes the offsets of partitions that are no longer mirrored. Unchanged
// offsets are committed too, so that offsets.retention.minutes never expires them. Each kind of failure is reported
// once, until a call succeeds.
func (p *Publisher) Publish(ctx context.Context, s GroupState) {
	request, cancel := context.WithTimeout(ctx, publishTimeout)
	defer cancel()
	message, err := p.publish(request, s)
	if err == nil {
		clear(p.reported)
		return
	}
	kind := fmt.Sprint(message, errclass.Of(err))
	if ctx.Err() == nil && !p.reported[kind] {
		p.reported[kind] = true
		p.events.Emit(events.Event{
			Type:     events.ProgressGroupFailed,
			Severity: events.Warning,
			Message:  message,
			Reason:   "route.progress_group " + p.group + ": " + strings.ReplaceAll(err.Error(), "\n", "; "),
		})
	}
}

// publish returns the message of the event together with an error.
func (p *Publisher) publish(ctx context.Context, state GroupState) (string, error) {
	const notCommitted = "cannot commit the mirror's progress on the source; mirroring is not affected"
	stored, err := p.source.InspectGroup(ctx, p.group)
	if err != nil {
		return notCommitted, err
	}
	if err = CheckUnused(stored, state.Tag); err != nil {
		return "the mirror's progress is not committed; choose an unused name for the progress group", err
	}
	known := groups.Offsets{}
	for partition, offset := range state.Offsets {
		if offset >= 0 {
			known[partition] = groups.Committed{Offset: offset, Metadata: state.Tag}
		}
	}
	commitErr := p.source.CommitGroup(ctx, p.group, known, true) // a source topic may just have been deleted
	removed := slices.DeleteFunc(slices.Collect(maps.Keys(stored.Offsets)), func(p route.Partition) bool {
		_, mirrored := state.Offsets[p]
		return mirrored
	})
	if len(removed) > 0 {
		err = p.source.DeleteGroupOffsets(ctx, p.group, removed)
	}
	if commitErr != nil {
		return notCommitted, commitErr
	}
	return "cannot delete the progress of topics that are no longer mirrored; their lag is shown until the offsets expire", err
}
