package zookeeper

import (
	"context"
	"fmt"
	"slices"

	"github.com/causeway-mirror/causeway/internal/state/convert"
	"github.com/causeway-mirror/causeway/internal/ureplicator/helix"
	"github.com/causeway-mirror/causeway/internal/ureplicator/zkoffsets"
	"github.com/causeway-mirror/causeway/offsets"
)

// The Helix cluster of each direction stores the format number. ZooKeeper cannot list the routes of a deployment, and the
// checkpoints of a direction can be in an ensemble that is down, so one znode could not speak for all of them.

// place returns the state of the direction that has a storage key and a Helix cluster.
func (s shared) place(key string, cluster helix.Cluster, store *zkoffsets.Store) convert.Place {
	return convert.Place{
		Name:    fmt.Sprintf("the Helix cluster %s in ZooKeeper %s", cluster, s.cfg.ZooKeeper),
		Number:  number{shared{main: cluster, session: s.session}},
		Catalog: s.stored,
		Stores: func(context.Context) (map[string]offsets.RawStore, error) {
			return map[string]offsets.RawStore{key: store}, nil
		},
		Running:        func(ctx context.Context) ([]string, error) { return s.running(ctx, cluster) },
		SessionTimeout: s.cfg.SessionTimeout,
	}
}

// running names the processes of a Helix cluster that can write checkpoints or tables.
func (s shared) running(ctx context.Context, cluster helix.Cluster) (names []string, err error) {
	err = s.session(ctx, func(session *helix.Session) (err error) {
		names, err = helix.NewAdmin(session, cluster).Running(ctx)
		return err
	})
	if s.stored == nil { // a controller with uReplicator's options has no store, so it leads without waiting for the conversion
		names = slices.DeleteFunc(names, func(name string) bool { return name == helix.RunningLeader })
	}
	return names, err
}

// number implements convert.Value with a znode in the property store of a Helix cluster.
type number struct{ in shared }

// Read implements convert.Value.
func (n number) Read(ctx context.Context) (text []byte, err error) {
	err = n.Update(ctx, func(old []byte) ([]byte, error) {
		text = old
		return old, nil
	})
	return text, err
}

// Update implements convert.Value.
func (n number) Update(ctx context.Context, change func([]byte) ([]byte, error)) error {
	return n.in.Update(ctx, []string{convert.NumberKey}, func(_ string, old []byte) ([]byte, error) { return change(old) })
}

// CheckFormat is convert.Place.Check for the state of the route.
func (r *Route) CheckFormat(ctx context.Context) error { return r.place.Check(ctx) }

// OpenFormat is convert.Place.Open for the state of the route.
func (r *Route) OpenFormat(ctx context.Context) error {
	if r.Alone != nil { // the number must not be the first znode of the cluster
		if err := r.Alone.awaitSetUp(ctx); err != nil {
			return err
		}
	}
	if r.Store == nil { // only a process that has seen the checkpoints may store the number
		return r.place.Await(ctx, r.log)
	}
	return r.place.Open(ctx, r.log)
}
