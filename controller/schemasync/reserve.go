package schemasync

import (
	"context"
	"fmt"
	"math"
)

// A registry gives a new schema the ID after the highest one that it has ever stored. After a failover, that would be the ID
// of a schema that the source has registered and the sync has not copied. Consumers would decode the records of the lost
// schema with the new one, often without an error. A placeholder with a high ID prevents that.

// reservationSubject holds the placeholders. It is never copied.
const reservationSubject = "causeway-reserved-ids"

const (
	// rangeSize is the distance between the IDs that placeholders can have.
	rangeSize = 1_000_000
	// margin is the number of IDs that the source may have assigned beyond the highest one that the sync has seen.
	margin = rangeSize / 2
	// assumedSourceID stands for the highest ID of a source that was never read. It allows for 100 earlier cutovers.
	assumedSourceID = 100 * rangeSize
)

// reservedID returns the ID for a placeholder that is far enough above the highest known ID.
//
// The configured target of a route gets the odd multiples of rangeSize, and its source gets the even ones. The two registries
// therefore stay apart even if one of them has reserved a range that the sync has not seen.
func reservedID(highest int, reverse bool) int {
	n := (highest + margin + rangeSize - 1) / rangeSize
	if isEven := n%2 == 0; isEven != reverse {
		n++
	}
	return n * rangeSize
}

// latestReservation returns the ID of a registry's latest placeholder, or 0.
func latestReservation(content *snapshot) int {
	latest := content.latest(reservationSubject)
	if latest == nil {
		return 0
	}
	return latest.ID
}

// chooseReservation returns the ID of the placeholder that the target needs before it is writable.
//
// A standby gets a new range each time. Its next activation thereby passes a range that the other registry has used unseen,
// and that registry cannot get the same range again after it has been replaced by an empty one.
func chooseReservation(target *snapshot, stored *storedState, reverse bool) int {
	highestOfSource := assumedSourceID
	if stored.HighestSourceID != nil {
		highestOfSource = *stored.HighestSourceID
	}
	usable := func(id int) bool {
		inOwnRange := target.highestID < id+margin // the import of a higher ID has otherwise moved the next ID
		return id >= highestOfSource+margin && inOwnRange
	}

	latest := latestReservation(target)
	outdated := latest < stored.ReservedID && !stored.Reserving // the target was restored from a backup
	if target.mode == modeReadWrite && usable(latest) && !outdated {
		return latest // another route has made the target writable
	}
	if stored.Reserving && usable(stored.ReservedID) {
		return stored.ReservedID
	}
	return reservedID(max(highestOfSource, target.highestID, stored.ReservedID), reverse)
}

// reserve imports a placeholder, so that a registry assigns only higher IDs. It is idempotent.
func reserve(ctx context.Context, c *client, target *snapshot, id int) error {
	if latestReservation(target) == id {
		return nil
	}
	if id > math.MaxInt32-rangeSize { // a record has four bytes for the ID
		return fmt.Errorf("%w: no range of IDs is left", errUnsuitable)
	}

	if target.mode != modeImport {
		if err := c.setMode(ctx, reservationSubject, modeImport); err != nil {
			return err
		}
	}
	at := slot{reservationSubject, target.nextNumber(reservationSubject)}
	// No record is long enough for this schema. That matters if the registry ignores the ID, and assigns that of a lost schema.
	placeholder := schema{Text: fmt.Sprintf(`{"type":"fixed","name":"ReservedID%d","size":16777216}`, id)}
	if _, err := c.register(ctx, at, id, placeholder); err != nil {
		return err
	}

	stored, err := c.version(ctx, at, true)
	if err != nil {
		return err
	}
	if stored == nil || stored.ID != id {
		return fmt.Errorf("%w: it does not return ID %d for %s", errUnsuitable, id, at)
	}
	return nil
}
