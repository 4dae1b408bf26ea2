package convert

import (
	"context"
	"encoding/json"
	"maps"
	"slices"

	"github.com/causeway-mirror/causeway/internal/format"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/state"
	"github.com/causeway-mirror/causeway/offsets"
)

// Backup decodes one object of a backup file in any format up to the current one. For a later format, the error wraps a
// *format.NewerError. The caller must validate the result.
func Backup(ctx context.Context, text []byte) (state.Snapshot, error) {
	var saved state.Snapshot
	var backup object
	if err := json.Unmarshal(text, &backup); err != nil {
		return saved, err
	}
	if backup["v"] == nil { // other JSON, such as the last object of an incomplete backup, is not from a newer release
		return saved, nil
	}
	number := field[int](backup, "format")
	if err := format.Check(number); err != nil {
		return saved, err
	}
	if err := format.CheckVersion(field[int](backup, "v")); format.IsNewer(err) {
		return saved, err
	}

	if number < format.Current {
		backup.remove("unfinished")
		backup.removeFrom("definition", "share")
		if err := convertSavedStore(ctx, backup); err != nil {
			return saved, err
		}
		backup.set("format", format.Current)
		text = encode(backup)
	}
	if err := format.Decode(text, &saved); err != nil || saved.Store == nil {
		return saved, err
	}
	return saved, checkVersions(offsets.Raw{Documents: saved.Store.Documents})
}

// savedStore is the field "store" of a backup.
type savedStore struct {
	Route       json.RawMessage   `json:"route,omitempty"`
	Documents   offsets.Documents `json:"documents"`
	Checkpoints []json.RawMessage `json:"checkpoints"`
}

func convertSavedStore(ctx context.Context, backup object) error {
	if field[object](backup, "store") == nil {
		return nil
	}
	var store savedStore
	if err := format.Decode(backup["store"], &store); err != nil {
		return err
	}
	old := offsets.Raw{Checkpoints: map[route.Partition][]byte{}, Documents: store.Documents}
	for _, text := range store.Checkpoints {
		var of struct {
			Topic     string `json:"topic"`
			Partition int32  `json:"partition"`
		}
		if err := json.Unmarshal(text, &of); err != nil {
			return err
		}
		old.Checkpoints[route.Partition{Topic: of.Topic, Partition: of.Partition}] = text
	}

	// A restore omits the plans that were running, because they have probably finished since.
	converted, err := convertDirection(ctx, field[route.Direction](backup, "direction"), old, keepRunning)
	if err != nil {
		return err
	}
	store.Documents = converted.Documents
	store.Checkpoints = nil
	for _, partition := range slices.SortedFunc(maps.Keys(converted.Checkpoints), route.Partition.Compare) {
		store.Checkpoints = append(store.Checkpoints, converted.Checkpoints[partition])
	}
	backup.set("store", store)
	return nil
}
