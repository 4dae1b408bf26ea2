package app

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/causeway-mirror/causeway/internal/backoff"
	"github.com/causeway-mirror/causeway/internal/config"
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

	// Routes.mu guards the remaining fields.
	stored   coordination.StoredRoutes // stays valid after an error, unless the state topic is gone
	err      error
	inUse    bool // a known route has its state here
	named    bool // another catalog lists this one in StoredRoutes.OtherTargets
	expected bool // while err is not nil, the list of routes may be incomplete
}

func newCatalog(location string, of coordination.Catalog) *catalog {
	return &catalog{Catalog: of, location: location, reread: make(chan struct{}, 1), err: errUnread}
}

func (rs *Routes) catalogFollowers() (jobs []func(context.Context)) {
	for _, c := range rs.catalogs {
		jobs = append(jobs, func(ctx context.Context) { rs.follow(ctx, c) })
	}
	return jobs
}

func (rs *Routes) rereadCatalogs() {
	for _, c := range rs.catalogs {
		backoff.Wake(c.reread)
	}
}

// follow applies each change of a catalog until ctx ends. While the catalog is unreadable, its known routes continue.
func (rs *Routes) follow(ctx context.Context, cat *catalog) {
	for retry := backoff.New(100*time.Millisecond, 2*time.Second); ctx.Err() == nil; {
		attempt, cancel := context.WithTimeout(ctx, readTimeout)
		err := rs.read(attempt, cat)
		cancel()
		rs.mu.Lock()
		if err != nil && ctx.Err() == nil {
			cat.err = err
			rs.mergeLocked()
			rs.publishLocked()
		}
		// If no catalog is readable, none can report that this cluster has got a route.
		absent := !cat.inUse && (errors.Is(err, errNoTarget) || errors.Is(err, ErrNoState) && !cat.expected && rs.anyReadLocked())
		rs.mu.Unlock()
		if err == nil {
			err = rs.nameOtherTargets(ctx, cat)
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
func (rs *Routes) read(ctx context.Context, cat *catalog) error {
	if err := cat.reading.Lock(ctx); err != nil {
		return fmt.Errorf("read the stored routes: %w", err)
	}
	defer cat.reading.Unlock()
	rs.mu.Lock()
	allowed := cat.location == config.SharedLocation || cat.inUse || slices.Contains(rs.file.Authority().Targets(), cat.location)
	named := cat.named
	rs.mu.Unlock()
	if !allowed && !named {
		return errNoTarget
	}
	// The routes into a cluster that is no longer allowed are read, so that the status shows that they have stopped.
	stored, err := coordination.ReadRoutes(ctx, cat)
	rs.mu.Lock()
	defer rs.mu.Unlock()
	lost := hasNoTopic(err) && len(cat.stored.Routes)+len(cat.stored.Removed) > 0 // the cluster was replaced
	if err != nil && !allowed {
		err = errNoTarget
	}
	if err != nil && !lost {
		return err
	}
	for _, s := range rs.slots {
		if err == nil && errors.Is(s.err, errReplaced) && rs.holdsLocked(cat, &s.entry.Spec) {
			s.retryAt = time.Time{}
		}
	}
	rs.logNewRoutes(cat.stored.Routes, stored.Routes)
	cat.stored = stored
	cat.err = err
	rs.mergeLocked()
	rs.reconcileLocked(ctx)
	return err
}

// CreateState creates the state topic for the routes into a target if it is missing, and returns when this process has
// built those routes. After that target was replaced, the routes of the file then start with an empty state. Add does
// this too.
func (rs *Routes) CreateState(ctx context.Context, target string) error {
	location := rs.listed.Load().file.Coordination.StateLocation(target)
	i := slices.IndexFunc(rs.catalogs, func(c *catalog) bool { return c.location == location })
	if i < 0 {
		return errNoCatalog
	}
	return rs.change(ctx, rs.catalogs[i], route.ID{}, func(*coordination.StoredRoutes, *config.File) error { return nil })
}

// readNow is like read, for a caller other than follow.
func (rs *Routes) readNow(ctx context.Context, c *catalog) error {
	err := rs.read(ctx, c)
	if err != nil {
		backoff.Wake(c.reread) // the failed read may have consumed a notification
	}
	return err
}

// anyReadLocked reports whether a catalog of this deployment is readable.
func (rs *Routes) anyReadLocked() bool {
	return slices.ContainsFunc(rs.catalogs, func(c *catalog) bool { return c.inUse && c.err == nil })
}

// holdsLocked reports whether the state of a route belongs in the location of a catalog.
func (rs *Routes) holdsLocked(c *catalog, spec *route.Spec) bool {
	return rs.file.Coordination.StateLocation(spec.Target) == c.location
}

// mergeLocked computes the list of stored routes from the catalogs, and why that list may be incomplete.
func (rs *Routes) mergeLocked() {
	var problems []error
	var misplaced []route.Spec
	rs.stored = nil
	for _, c := range rs.catalogs {
		held := func(spec route.Spec) bool { return rs.holdsLocked(c, &spec) }
		// On any other cluster, the state topic may belong to a deployment with the same name and the opposite direction.
		c.inUse = slices.ContainsFunc(slices.Concat(rs.file.RouteSpecs(), c.stored.Routes), held)
		for _, spec := range c.stored.Routes {
			switch {
			case held(spec) && rs.isStoredLocked(spec.ID()):
				problems = append(problems, fmt.Errorf("two clusters hold a route called %s, and the route to %s does not run; "+
					"run `causeway routes remove %[1]s` twice, and add both routes with different names", spec.Name, spec.Target))
			case held(spec):
				rs.stored = append(rs.stored, spec)
			case c.inUse:
				spec.FoundOn = c.location
				misplaced = append(misplaced, spec)
			}
		}
	}
	for _, spec := range misplaced {
		if !rs.isStoredLocked(spec.ID()) { // if a cluster has two names, both of its catalogs have all of its routes
			rs.stored = append(rs.stored, spec)
		}
	}
	for _, c := range rs.catalogs {
		rs.updateExpectedLocked(c)
		if c.expected && hasNoTopic(c.err) {
			problems = append(problems, fmt.Errorf("%w: %w", c.err, errLost))
		} else if c.expected && c.err != nil {
			problems = append(problems, c.err)
		}
		if len(rs.unnamedTargetsLocked(c)) > 0 {
			backoff.Wake(c.reread)
		}
	}
	rs.catalogErr = errors.Join(problems...)
}

// hasNoTopic reports whether the error of a read proves that a cluster holds no routes.
func hasNoTopic(err error) bool {
	return errors.Is(err, ErrNoState) && errors.Is(err, kerr.UnknownTopicOrPartition)
}

func (rs *Routes) isStoredLocked(id route.ID) bool {
	return coordination.StoredRoutes{Routes: rs.stored}.Has(id)
}

// updateExpectedLocked decides whether a catalog may hold routes. Only another catalog is evidence that it holds none.
func (rs *Routes) updateExpectedLocked(c *catalog) {
	wasNamed := c.named
	wasExpected := c.expected
	c.named = slices.ContainsFunc(rs.catalogs, func(other *catalog) bool {
		return other.inUse && slices.Contains(other.stored.OtherTargets, c.location)
	})
	c.expected = !errors.Is(c.err, errNoTarget) &&
		(c.named || len(c.stored.Routes) > 0 || !rs.anyReadLocked() && !errors.Is(c.err, ErrNoState))
	if c.err != nil && (c.named && !wasNamed || c.expected && !wasExpected) {
		backoff.Wake(c.reread)
	}
}

// unnamedTargetsLocked returns the clusters that hold run-time routes, and that a catalog does not name yet.
func (rs *Routes) unnamedTargetsLocked(c *catalog) (names []string) {
	for _, other := range rs.catalogs {
		holdsRoutes := other.inUse && len(other.stored.Routes) > 0
		if c.inUse && other != c && holdsRoutes && !slices.Contains(c.stored.OtherTargets, other.location) {
			names = append(names, other.location)
		}
	}
	return names
}

// nameOtherTargets completes StoredRoutes.OtherTargets. No name is ever removed, so processes with different views of the
// catalogs cannot undo each other's writes.
func (rs *Routes) nameOtherTargets(ctx context.Context, c *catalog) error {
	rs.mu.Lock()
	names := rs.unnamedTargetsLocked(c)
	rs.mu.Unlock()
	if len(names) == 0 {
		return nil
	}
	return coordination.UpdateRoutes(ctx, c, func(stored *coordination.StoredRoutes) error {
		stored.OtherTargets = slices.Compact(slices.Sorted(slices.Values(slices.Concat(stored.OtherTargets, names))))
		return nil
	})
}

// Refresh implements api.Routes. It reads all catalogs, and fails only if an unreadable one may hold routes.
func (rs *Routes) Refresh(ctx context.Context) error {
	errs := make([]error, len(rs.catalogs))
	var reads sync.WaitGroup
	for i, c := range rs.catalogs {
		reads.Go(func() { errs[i] = rs.readNow(ctx, c) })
	}
	reads.Wait()
	rs.mu.Lock()
	defer rs.mu.Unlock()
	for i, c := range rs.catalogs {
		if !c.expected || errors.Is(errs[i], errNoTarget) || hasNoTopic(errs[i]) {
			errs[i] = nil
		}
	}
	return errors.Join(errs...)
}
