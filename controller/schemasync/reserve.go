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
)

// reservedID returns the ID for a placeholder that is far enough above the highest known ID.
//
// The configured target of a route gets the odd multiples of rangeSize, and its source gets the even ones. The two registries
// therefore stay apart even if a reverse direction has never been able to read its source.
func reservedID(highest int, reverse bool) int {
	n := (highest + margin + rangeSize - 1) / rangeSize
	if isEven := n%2 == 0; isEven != reverse {
		n++
	}
	return n * rangeSize
}

// latestReservation returns the ID of a registry's latest placeholder, or 0.
func latestReservation(content *snapshot) int {
	latest := content.versions[slot{reservationSubject, content.nextNumber(reservationSubject) - 1}]
	if latest == nil {
		return 0
	}
	return latest.ID
}

// currentReservation returns the ID of the placeholder that still protects the IDs of the source, or 0.
func currentReservation(target *snapshot, highestSourceID int) int {
	id := latestReservation(target)
	aboveSource := id >= highestSourceID+margin
	inOwnRange := target.highestID < id+margin // the import of a higher ID has otherwise moved the next ID
	if !aboveSource || !inOwnRange {
		return 0
	}
	return id
}

// reserve makes sure that a registry assigns only IDs that the source has not used, and returns the ID after which they
// begin. It is idempotent.
func reserve(ctx context.Context, c *client, target *snapshot, highestSourceID int, reverse bool) (int, error) {
	if id := currentReservation(target, highestSourceID); id != 0 {
		return id, nil
	}
	id := reservedID(max(highestSourceID, target.highestID), reverse)
	if id > math.MaxInt32-rangeSize { // a record has four bytes for the ID
		return 0, fmt.Errorf("%w: no range of IDs is left", errUnsuitable)
	}

	if target.mode != modeImport {
		if err := c.setMode(ctx, reservationSubject, modeImport); err != nil {
			return 0, err
		}
	}
	at := slot{reservationSubject, target.nextNumber(reservationSubject)}
	placeholder := schema{Text: fmt.Sprintf(`{"type":"fixed","name":"ReservedID%d","size":1}`, id)}
	if _, err := c.register(ctx, at, id, placeholder); err != nil {
		return 0, err
	}

	stored, err := c.version(ctx, at, true)
	if err != nil {
		return 0, err
	}
	if stored == nil || stored.ID != id {
		return 0, fmt.Errorf("%w: it does not return ID %d for %s", errUnsuitable, id, at)
	}
	return id, nil
}
