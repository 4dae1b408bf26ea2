package convert

import (
	"cmp"
	"context"

	"github.com/causeway-mirror/causeway/internal/route"
)

const (
	schemasTable = "schemas"
	importTable  = "registry-import"
	registryKey  = "registry" // the only row of both tables
)

// convertSchemas converts the state of schema sync.
//
// In format 1, the whole standby registry is in IMPORT mode, and a cutover makes it writable. No cutover of format 2 does
// that, so the leader does it as soon as it finds a row in the table registry-import.
func convertSchemas(ctx context.Context, t *tables, of route.Direction) error {
	rows, err := t.load(ctx, schemasTable)
	if err != nil {
		return err
	}
	row := rows[registryKey]
	role := field[string](row, "role")
	highestSourceID := row["highest_source_id"]
	expectedID := field[int](row, "expected_id")
	if !row.remove("role", "next_role", "reserving", "reclaimed", "highest_source_id", "expected_id", "misplaced") {
		return nil
	}

	defaultRole := "standby"
	if of == route.Reverse {
		defaultRole = "active"
	}
	if cmp.Or(role, defaultRole) == "active" {
		row.set("separated", highestSourceID != nil)
		if expectedID != field[int](row, "reserved_id") { // the registry has not yet shown that it has kept its data
			row.set("lost_id", expectedID)
		}
		return put(ctx, t, schemasTable, rows)
	}

	// A standby has imported IDs above its placeholder, which therefore no longer separates the ranges.
	row.remove("reserved_id")
	pending := object{}
	if highestSourceID != nil {
		pending["highest_source_id"] = highestSourceID
	}
	if err = put(ctx, t, importTable, map[string]object{registryKey: pending}); err != nil {
		return err
	}
	return put(ctx, t, schemasTable, rows)
}
