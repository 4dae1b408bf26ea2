package zookeeper

import (
	"bytes"
	"context"
	"errors"
	"strings"

	"github.com/hashicorp/go-hclog"

	"github.com/causeway-mirror/causeway/internal/config"
	"github.com/causeway-mirror/causeway/internal/coordination"
	"github.com/causeway-mirror/causeway/internal/kv"
	"github.com/causeway-mirror/causeway/internal/ownership"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/state/convert"
	"github.com/causeway-mirror/causeway/internal/ureplicator/helix"
	"github.com/causeway-mirror/causeway/internal/ureplicator/zkconn"
	"github.com/causeway-mirror/causeway/internal/ureplicator/zkoffsets"
	"github.com/causeway-mirror/causeway/offsets"
)

// shared implements ownership.Store. Each key is a znode in the property store of the deployment's main Helix cluster.
type shared struct {
	main    helix.Cluster
	cfg     helix.Config         // of the route
	catalog coordination.Catalog // may be nil
	stored  convert.Value        // catalog, without the conversion
	log     hclog.Logger
	// session calls a function with a session of the route's controller or worker.
	session func(context.Context, func(*helix.Session) error) error
	// open opens the checkpoints in a group. Routes from the same source cluster use the same ensemble.
	open func(ctx context.Context, group string) (*zkoffsets.Store, error)
}

// Keys implements ownership.Store.
func (s shared) Keys(ctx context.Context, prefix string) (keys []string, err error) {
	err = s.session(ctx, func(session *helix.Session) (err error) {
		keys, err = session.ChildrenIfExists(ctx, s.main.Property(propertyNode, strings.TrimSuffix(prefix, "/")))
		return err
	})
	return keys, err
}

// Update implements ownership.Store.
func (s shared) Update(ctx context.Context, keys []string, change kv.Change) error {
	return s.session(ctx, func(session *helix.Session) error {
		if err := session.Sync(ctx, s.main.Root()); err != nil { // an unchanged value is not confirmed by a write
			return err
		}
		return session.Each(ctx, len(keys), func(ctx context.Context, i int) error {
			return s.swap(ctx, session, keys[i], change)
		})
	})
}

func (s shared) swap(ctx context.Context, session *helix.Session, key string, change kv.Change) error {
	path := s.main.Property(propertyNode, key)
	for {
		old, stat, err := session.Get(ctx, path, nil)
		absent := errors.Is(err, helix.ErrNotFound)
		if err != nil && !absent {
			return err
		}
		next, err := change(key, old)
		if err != nil || bytes.Equal(old, next) {
			return err
		}

		op := zkconn.SetOp(path, next, stat.Version)
		if absent {
			op = zkconn.CreateOp(path, next)
		} else if next == nil {
			op = zkconn.DeleteOp(path, stat.Version)
		}

		err = session.Multi(ctx, op)
		switch {
		case errors.Is(err, helix.ErrNotFound) && absent:
			if err = session.CreateParents(ctx, path); err != nil {
				return err
			}
		case errors.Is(err, helix.ErrBadVersion), errors.Is(err, helix.ErrExists), errors.Is(err, helix.ErrLost),
			errors.Is(err, helix.ErrNotFound):
		default:
			return err
		}
	}
}

func (s shared) cluster(name string) helix.Cluster {
	return helix.Cluster(config.RouteCluster(string(s.main), name))
}

// Inspect implements ownership.Store.
func (s shared) Inspect(ctx context.Context, name string) (a ownership.Activity, err error) {
	if s.catalog != nil {
		stored, err := coordination.ReadRoutes(ctx, s.catalog)
		if err != nil {
			return a, err
		}
		a.Stored = stored.Has(route.ParseStorageKey(name))
	}
	err = s.session(ctx, func(session *helix.Session) (err error) {
		a.Assigned, a.Running, err = helix.NewAdmin(session, s.cluster(name)).ResourcesInUse(ctx)
		return err
	})
	return a, err
}

// Checkpoints implements ownership.Store. The route record names the group, also after the route was removed.
func (s shared) Checkpoints(ctx context.Context, name string) (offsets.Store, error) {
	var group string
	recorded := false
	err := s.session(ctx, func(session *helix.Session) error {
		record, _, err := session.GetRecord(ctx, s.cluster(name).Property(propertyNode, routeNode), nil)
		if err == nil {
			group = record.Simple[fieldGroup]
			recorded = true
		} else if errors.Is(err, helix.ErrNotFound) {
			return nil
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	store, err := s.open(ctx, group)
	if err != nil {
		return nil, err
	}
	if recorded { // a route that was removed before an upgrade has never converted its state
		if err = s.place(name, s.cluster(name), store).Open(ctx, s.log); err != nil {
			return nil, errors.Join(err, store.Close())
		}
	}
	return store, nil
}
