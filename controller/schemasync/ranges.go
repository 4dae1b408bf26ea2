package schemasync

import (
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"math"
	"time"

	"github.com/causeway-mirror/causeway/internal/backoff"
	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/human"
)

// A registry gives a new schema the ID after the highest one that it has ever stored. After the import of ID 7, the target
// would assign ID 8, as the source does. Consumers would decode the records of one schema with the other one, often without
// an error.
//
// The target therefore imports only IDs that are below its latest placeholder, which is a schema with a high ID. Such an import
// does not move its next ID. If the direction reverses, the other registry gets a still higher placeholder.

// reservationSubject holds the placeholders. It is never copied.
const reservationSubject = "causeway-reserved-ids"

const (
	// rangeSize is the distance between the IDs that placeholders can have.
	rangeSize = 1_000_000
	// margin is the least distance between a new placeholder and the highest ID of either registry.
	margin = rangeSize / 2
	// minDistance is the number of IDs that a registry may assign unseen, before it reaches those of the other one.
	minDistance = rangeSize / 10
	// assumedSourceID stands for the highest ID of a source that was never read. It allows for 100 earlier ranges.
	assumedSourceID = 100 * rangeSize
)

// latestReservation returns the ID of a registry's latest placeholder, or 0. A placeholder to which the registry has given
// an ID of its own choice does not count.
func latestReservation(content *snapshot) int {
	latest := content.latest(reservationSubject)
	if latest == nil || latest.ID%rangeSize != 0 {
		return 0
	}
	return latest.ID
}

// needsRange reports whether the target must get a placeholder before it imports the IDs up to highestPending, or before
// applications use it. It is false for the old source after a cutover, until there is a schema to copy back.
func needsRange(source, target *snapshot, highestPending int) bool {
	distance := max(source.highestID, target.highestID) - min(source.highestID, target.highestID)
	// An empty target may replace a lost registry, whose IDs are still in records.
	return highestPending > latestReservation(target) || distance < minDistance || len(target.versions) == 0
}

// highestUsedID returns an ID above which neither registry has assigned one.
func highestUsedID(source, target *snapshot) int {
	highest := max(source.highestID, target.highestID)
	if len(target.versions) == 0 && latestReservation(source) != 0 { // a lost registry may have had the next range
		highest += rangeSize
	}
	return highest
}

// nextRange returns the ID for a placeholder in the target that is far enough above an ID.
//
// One registry gets the odd multiples of rangeSize, and the other one gets the even ones. They therefore stay apart even if
// two directions reserve at the same time.
func nextRange(above int, source, target *client) int {
	n := (above + margin + rangeSize - 1) / rangeSize
	wantsOdd := target.URL >= source.URL
	isOdd := n%2 == 1
	if isOdd != wantsOdd {
		n++
	}
	return n * rangeSize
}

// errUnsuitable marks a reservation that has failed although the registry has accepted all requests.
var errUnsuitable = errors.New("the registry is unsuitable")

// reserver imports placeholders. It is safe for concurrent use.
type reserver struct {
	events *events.Log
	lock   backoff.Mutex
}

// reserve makes the target assign only IDs above id. It needs only the target, and adds the placeholder to its content.
func (r *reserver) reserve(ctx context.Context, target *client, content *snapshot, id int) error {
	if id > math.MaxInt32-rangeSize { // a record has four bytes for the ID
		return fmt.Errorf("%w: no range of IDs is left", errUnsuitable)
	}
	if err := r.lock.Lock(ctx); err != nil {
		return err
	}
	defer r.lock.Unlock()

	// Confluent Schema Registry would replace a placeholder that another route has imported since the content was read.
	at := versionKey{reservationSubject, content.nextNumber(reservationSubject)}
	for ; ; at.number++ {
		occupant, err := target.version(ctx, at, true)
		if err != nil {
			return err
		}
		if occupant == nil {
			break
		}
		content.put(occupant)
		if latestReservation(content) >= id {
			return nil
		}
	}

	stored, err := importPlaceholder(ctx, target, at, id)
	if err != nil {
		return err
	}
	content.put(stored)
	r.events.EmitStored(events.Event{
		Type:     events.SchemaIDsReserved,
		Severity: events.Info,
		Message:  "the schema registry of cluster " + target.Cluster + " assigns new IDs from a range of its own",
		Reason:   fmt.Sprintf("%s continues after ID %s", target.URL, human.Count(id)),
	})
	return nil
}

func importPlaceholder(ctx context.Context, target *client, at versionKey, id int) (*version, error) {
	// The subject stays in that mode, because no client registers in it.
	if err := target.setMode(ctx, reservationSubject, modeImport); err != nil {
		return nil, err
	}
	// No record is long enough for this schema. That matters if the registry ignores the ID, and assigns that of a lost schema.
	placeholder := schema{Text: fmt.Sprintf(`{"type":"fixed","name":"ReservedID%d","size":16777216}`, id)}
	if _, err := target.register(ctx, at, id, placeholder); err != nil {
		return nil, err
	}

	stored, err := target.version(ctx, at, true)
	if err != nil {
		return nil, err
	}
	if stored == nil || stored.ID != id {
		return nil, fmt.Errorf("%w: it does not return ID %d for %s", errUnsuitable, id, at)
	}
	return stored, nil
}

// probeTimeout limits the request of probe to the source, which may be lost.
const probeTimeout = 2 * time.Second

// probe returns an error if the target has no IMPORT mode, or if both URLs lead to one registry. No request reads either
// fact, so it sets and removes the mode of a subject that never has a version.
func probe(ctx context.Context, source, target *client) error {
	// The opposite direction may probe at the same time.
	subject := fmt.Sprintf("causeway-check-%08x", crc32.ChecksumIEEE([]byte(target.URL)))
	if err := target.setMode(ctx, subject, modeImport); err != nil {
		return err
	}
	defer func() { _ = target.restoreMode(ctx, subject, "") }() // the mode of an unused subject has no effect

	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	mode, _ := source.ownMode(ctx, subject) // a source that does not respond is not the target
	if mode == modeImport {
		return fmt.Errorf("%w: both URLs lead to it; remove `schema_registry` from both clusters", errUnsuitable)
	}
	return nil
}
