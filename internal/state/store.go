package state

import (
	"bytes"
	"context"
	"fmt"
	"reflect"

	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/offsets"
)

// This file holds the checkpoint store, and the owner records that belong to its checkpoints and promotions.

func exportStore(ctx context.Context, from source, into *Snapshot) (err error) {
	if from.Store == nil {
		return nil
	}
	into.Store, err = offsets.ReadContents(ctx, from.Store)
	if err != nil {
		return fmt.Errorf("read the checkpoint store: %w", err)
	}
	return nil
}

func subtractStore(snapshot, existing *Snapshot) error {
	routeState := snapshot.Store.Route
	if stored := existing.Store.Route; stored.Version > 0 {
		routeState.Version = stored.Version // each store counts its own versions
		if !reflect.DeepEqual(routeState, stored) {
			return fmt.Errorf("route state: %w", ErrDifferent)
		}
		routeState = offsets.NoRoute()
	}

	key := func(c offsets.Checkpoint) route.Partition { return c.Partition }
	checkpoints, err := subtractList("checkpoint of", snapshot.Store.Checkpoints, existing.Store.Checkpoints,
		key, offsets.Checkpoint.Equal)
	if err != nil {
		return err
	}
	documents, err := subtractMap("document", snapshot.Store.Documents, existing.Store.Documents, bytes.Equal)
	if err != nil {
		return err
	}

	snapshot.Store = &offsets.Contents{Route: routeState, Documents: documents, Checkpoints: checkpoints}
	return nil
}

func addStore(ctx context.Context, to Backend, snapshot *Snapshot) error {
	if snapshot.Store == nil {
		return nil
	}
	if to.Guard != nil {
		return to.Guard.AddStore(ctx, snapshot.Store)
	}

	if routeState := snapshot.Store.Route; routeState.Version > 0 {
		routeState.Version = 0
		if err := to.Store.SaveRoute(ctx, routeState); err != nil {
			return err
		}
	}
	for name, text := range snapshot.Store.Documents {
		if err := to.Store.SwapDocument(ctx, name, nil, text); err != nil {
			return err
		}
	}
	requests := make([]offsets.BeginRequest, 0, len(snapshot.Store.Checkpoints))
	for _, checkpoint := range snapshot.Store.Checkpoints {
		requests = append(requests, offsets.BeginRequest{Next: checkpoint})
	}
	return to.Store.BeginAll(ctx, requests)
}

func exportOwners(ctx context.Context, from source, into *Snapshot) (err error) {
	if from.Store == nil || from.Owners == nil {
		return nil
	}
	into.Ownership, err = from.Owners.Export(ctx)
	return err
}

func addOwners(ctx context.Context, to Backend, s *Snapshot) error {
	storeOmitted := to.Guard != nil && !to.Guard.StoreAdded()
	if to.Owners == nil || storeOmitted {
		return nil
	}
	if err := to.Owners.Import(ctx, s.Ownership); err != nil {
		return fmt.Errorf("store the owner records: %w", err)
	}
	return nil
}
