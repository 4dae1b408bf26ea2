package route

import (
	"cmp"
	"fmt"
	"strings"
)

// Direction says in which order a route uses its two clusters. See docs/adr/039-one-route-with-a-history.md.
type Direction int

// The directions. Every route has a forward direction. A failback adds the reverse direction.
const (
	Forward Direction = iota // from the source to the target of the route's definition
	Reverse
)

// String returns "forward" or "reverse".
func (d Direction) String() string {
	if d == Reverse {
		return "reverse"
	}
	return "forward"
}

// MarshalText encodes the direction in the format of String.
func (d Direction) MarshalText() ([]byte, error) { return []byte(d.String()), nil }

// UnmarshalText decodes the format of String. The error is an *InvalidError.
func (d *Direction) UnmarshalText(text []byte) error {
	switch string(text) {
	case Forward.String():
		*d = Forward
	case Reverse.String():
		*d = Reverse
	default:
		return &InvalidError{Key: "direction", Value: string(text), Reason: "must be forward or reverse"}
	}
	return nil
}

// Labels returns the metric labels of a direction. The forward direction has none, so that the series of a route that
// never fails back do not mention directions.
func (d Direction) Labels() map[string]string {
	if d == Forward {
		return map[string]string{}
	}
	return map[string]string{"direction": d.String()}
}

// ID identifies one direction of a route within a deployment.
type ID struct {
	Name      string
	Direction Direction
}

// Opposite returns the ID of the route's other direction.
func (id ID) Opposite() ID {
	if id.Direction == Reverse {
		return ID{Name: id.Name, Direction: Forward}
	}
	return ID{Name: id.Name, Direction: Reverse}
}

// Compare orders IDs by name. The forward direction of a route precedes its reverse direction.
func (id ID) Compare(other ID) int {
	return cmp.Or(cmp.Compare(id.Name, other.Name), cmp.Compare(id.Direction, other.Direction))
}

// String describes the direction in a message. A command takes only Name.
func (id ID) String() string {
	if id.Direction == Reverse {
		return id.Name + " (reverse direction)"
	}
	return id.Name
}

// LogFields returns the keys and values that identify the direction in a log line. They match the metric labels.
func (id ID) LogFields() []any {
	if id.Direction == Reverse {
		return []any{"route", id.Name, "direction", id.Direction.String()}
	}
	return []any{"route", id.Name}
}

// reverseKeySuffix is part of the stored format.
const reverseKeySuffix = ".reverse"

// StorageKey encodes the ID for record keys, znodes, directories and group names.
func (id ID) StorageKey() string {
	if id.Direction == Reverse {
		return id.Name + reverseKeySuffix
	}
	return id.Name
}

// ParseStorageKey decodes the result of ID.StorageKey.
func ParseStorageKey(key string) ID {
	if name, isReverse := strings.CutSuffix(key, reverseKeySuffix); isReverse {
		return ID{Name: name, Direction: Reverse}
	}
	return ID{Name: key}
}

// CheckReservedName rejects a name that ends with a direction. A route with such a name could share its storage key
// with a direction of another route, or be mistaken for one.
func CheckReservedName(name string) error {
	for _, direction := range []Direction{Forward, Reverse} {
		if base, found := strings.CutSuffix(name, "."+direction.String()); found {
			return fmt.Errorf("must not end with .%s; the name %s covers both directions of a route", direction, base)
		}
	}
	return nil
}
