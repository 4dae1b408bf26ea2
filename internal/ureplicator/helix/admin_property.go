package helix

import (
	"context"
	"fmt"
)

// UpdateProperty updates a record in the Helix property store. It works like Session.Update, but adds the version check
// that fences a former leader. The record ID is the name of the znode.
func (a *Admin) UpdateProperty(ctx context.Context, change func(*Record) error, parts ...string) error {
	at := a.cluster.Property(parts...)
	if err := a.update(ctx, updateTarget{path: at, id: parts[len(parts)-1]}, change); err != nil {
		return fmt.Errorf("update property %s: %w", at, err)
	}
	return nil
}

// RemoveProperty deletes a znode of the Helix property store and its descendants. The deletion includes the version
// check that fences a former leader. A znode that does not exist is not an error.
func (a *Admin) RemoveProperty(ctx context.Context, parts ...string) error {
	at := a.cluster.Property(parts...)
	if err := a.remove(ctx, at); err != nil {
		return fmt.Errorf("remove property %s: %w", at, err)
	}
	return nil
}
