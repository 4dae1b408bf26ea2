package app

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/causeway-mirror/causeway/internal/backoff"
	"github.com/causeway-mirror/causeway/internal/coordination"
	"github.com/causeway-mirror/causeway/internal/route"
)

const (
	// readTimeout limits one read of a catalog.
	readTimeout = 10 * time.Second
	// searchInterval is how often a process looks for a state topic on a cluster that had none. That is only a fallback,
	// because the other catalogs name a cluster as soon as it has routes. A broker logs each request that an ACL denies.
	searchInterval = time.Minute
)

var (
	errNoCatalog = fmt.Errorf("%w: routes can be changed only in a process that has a YAML configuration file",
		route.ErrUnsupported)
	errUnread = errors.New("the routes that were added at run time have not been read yet")
	// errNoTarget means that a catalog is not read, because the file allows no route to write to its cluster.
	errNoTarget = errors.New("the configuration allows no route to write to the cluster")
	// errLost means that a cluster has had run-time routes, and that its state topic does not exist.
	errLost = errors.New("the routes that were stored there are lost; run `causeway restore FILE`, or add them again with " +
		"`causeway routes add`; if none is needed, add a route without topics to that cluster, and remove it again")
)

// catalog is one catalog of the backend, with the result of its latest read. The catalogs are read independently, so the
// loss of one cluster hides only the routes that write to it.
type catalog struct {
	coordination.Catalog

	location string        // see config.Coordination.StateLocation
	reading  backoff.Mutex // a lock that keeps an older content from replacing a newer one
	reread   chan struct{} // makes follow read

	// supervisor.mu guards the remaining fields. A change of content also needs reading, so either lock allows a read.
	content  coordination.StoredRoutes // stays valid after an error, unless the state topic is gone
	stored   coordination.StoredRoutes // content, with the current names of routes and clusters
	err      error
	inUse    bool // a known route has its state here
	named    bool // another catalog lists this one in StoredRoutes.OtherTargets
	expected bool // while err is not nil, the list of routes may be incomplete
}

func newCatalog(location string, of coordination.Catalog) *catalog {
	return &catalog{Catalog: of, location: location, reread: make(chan struct{}, 1), err: errUnread}
}

// catalogReader reads the catalogs, and passes their contents to the supervisor.
type catalogReader struct {
	catalogs   []*catalog
	supervisor *supervisor
}

// followers returns the background job of each catalog.
func (r *catalogReader) followers() (jobs []func(context.Context)) {
	for _, c := range r.catalogs {
		jobs = append(jobs, func(ctx context.Context) { r.follow(ctx, c) })
	}
	return jobs
}

// follow applies each change of a catalog until ctx ends. While the catalog is unreadable, its known routes continue.
func (r *catalogReader) follow(ctx context.Context, cat *catalog) {
	for retry := backoff.New(100*time.Millisecond, 2*time.Second); ctx.Err() == nil; {
		attempt, cancel := context.WithTimeout(ctx, readTimeout)
		err := r.read(attempt, cat)
		cancel()
		if err != nil && ctx.Err() == nil {
			r.supervisor.catalogFailed(cat, err)
		}
		var absent bool
		r.supervisor.inspect(func(d *definitions) { absent = d.isAbsent(cat, err) })
		if err == nil {
			err = r.nameOtherTargets(ctx, cat)
		}
		var search <-chan time.Time
		if absent {
			search = time.After(searchInterval)
		} else if err != nil {
			_ = retry.Wait(ctx) // the loop checks ctx
			continue
		}
		retry.Reset()
		select {
		case <-cat.Changed():
		case <-cat.reread:
		case <-search:
		case <-ctx.Done():
		}
	}
}

// read reads a catalog, and starts and stops routes accordingly.
func (r *catalogReader) read(ctx context.Context, cat *catalog) error {
	if err := cat.reading.Lock(ctx); err != nil {
		return fmt.Errorf("read the stored routes: %w", err)
	}
	defer cat.reading.Unlock()
	var allowed, named bool
	r.supervisor.inspect(func(d *definitions) {
		allowed = d.allowsTarget(cat)
		named = cat.named
	})
	if !allowed && !named {
		return errNoTarget
	}
	// The routes into a cluster that is no longer allowed are read, so that the status shows that they have stopped.
	stored, err := coordination.ReadRoutes(ctx, cat)
	lost := hasNoTopic(err) && len(cat.content.Routes)+len(cat.content.Removed) > 0 // the cluster was replaced
	if err != nil && !allowed {
		err = errNoTarget
	}
	if err != nil && !lost {
		return err
	}
	r.supervisor.catalogRead(ctx, cat, stored, err)
	return err
}

// readNow is like read, for a caller other than follow.
func (r *catalogReader) readNow(ctx context.Context, c *catalog) error {
	err := r.read(ctx, c)
	if err != nil {
		backoff.Wake(c.reread) // the failed read may have consumed a notification
	}
	return err
}

// mayHoldUnreadRoutes reports whether a later read of a catalog may find routes, after a read that has returned err.
func mayHoldUnreadRoutes(err error) bool {
	return err != nil && !errors.Is(err, ErrNoState) && !errors.Is(err, errNoTarget)
}

// hasNoTopic reports whether the error of a read proves that a cluster holds no routes.
func hasNoTopic(err error) bool {
	return errors.Is(err, ErrNoState) && errors.Is(err, kerr.UnknownTopicOrPartition)
}

// nameOtherTargets completes StoredRoutes.OtherTargets. No name is ever removed, so processes with different views of the
// catalogs cannot undo each other's writes.
func (r *catalogReader) nameOtherTargets(ctx context.Context, c *catalog) error {
	var names map[string][]string
	r.supervisor.inspect(func(d *definitions) { names = d.unnamedTargets(c) })
	if len(names) == 0 {
		return nil
	}
	return coordination.UpdateRoutes(ctx, c, func(stored *coordination.StoredRoutes) error {
		all := maps.Collect(maps.All(stored.OtherTargets))
		for location, keys := range names {
			all[location] = slices.Compact(slices.Sorted(slices.Values(slices.Concat(all[location], keys))))
		}
		stored.OtherTargets = all
		return nil
	})
}

// Refresh implements api.Routes. It reads all catalogs, and fails only if an unreadable one may hold routes.
func (r *catalogReader) Refresh(ctx context.Context) error {
	errs := make([]error, len(r.catalogs))
	var reads sync.WaitGroup
	for i, c := range r.catalogs {
		reads.Go(func() { errs[i] = r.readNow(ctx, c) })
	}
	reads.Wait()
	r.supervisor.inspect(func(*definitions) {
		for i, c := range r.catalogs {
			if !c.expected || errors.Is(errs[i], errNoTarget) || hasNoTopic(errs[i]) {
				errs[i] = nil
			}
		}
	})
	return errors.Join(errs...)
}
