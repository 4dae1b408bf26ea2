package app

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/causeway-mirror/causeway/internal/api"
	"github.com/causeway-mirror/causeway/internal/backoff"
	"github.com/causeway-mirror/causeway/internal/config"
	"github.com/causeway-mirror/causeway/internal/control"
	"github.com/causeway-mirror/causeway/internal/coordination"
)

// readTimeout limits one read of the catalog.
const readTimeout = 10 * time.Second

// followCatalog applies each change of the catalog until ctx ends. While the catalog is unreadable, the known routes
// continue.
func (rs *Routes) followCatalog(ctx context.Context) {
	retry := backoff.New(100*time.Millisecond, 2*time.Second)
	for ctx.Err() == nil {
		attempt, cancel := context.WithTimeout(ctx, readTimeout)
		err := rs.Refresh(attempt)
		cancel()
		if err != nil && ctx.Err() == nil {
			rs.mu.Lock()
			rs.catalogErr = err
			rs.publishLocked()
			rs.mu.Unlock()
			_ = retry.Wait(ctx) // the loop checks ctx
			continue
		}
		retry.Reset()
		select {
		case <-rs.catalog.Changed():
		case <-rs.reread:
		case <-ctx.Done():
		}
	}
}

// Refresh implements api.Routes. It reads the catalog, and starts and stops routes accordingly.
func (rs *Routes) Refresh(ctx context.Context) error {
	if rs.catalog == nil {
		return nil
	}
	select {
	case rs.reading <- struct{}{}:
		defer func() { <-rs.reading }()
	case <-ctx.Done():
		return fmt.Errorf("read the stored routes: %w", ctx.Err())
	}
	stored, err := coordination.ReadRoutes(ctx, rs.catalog)
	if err != nil {
		backoff.Wake(rs.reread) // the failed read may have consumed a notification
		return err
	}
	rs.mu.Lock()
	defer rs.mu.Unlock()
	rs.stored, rs.catalogErr = stored.Routes, nil
	rs.reconcileLocked(ctx)
	return nil
}

// Add implements api.Routes. It stores a route, and returns when this process has started the route or has failed to.
// The error wraps control.ErrExists if the name is in use, and control.ErrInvalid if the route is invalid.
func (rs *Routes) Add(ctx context.Context, spec control.RouteSpec) error {
	return rs.change(ctx, spec.Name, func(c *coordination.StoredRoutes, f *config.File) error {
		if f.HasRoute(spec.Name) || slices.ContainsFunc(c.Routes, func(s control.RouteSpec) bool { return s.Name == spec.Name }) {
			return fmt.Errorf("%w: there is already a route called %q", control.ErrExists, spec.Name)
		}
		return rs.addNew(c, spec, f)
	})
}

// addNew adds a route to c, unless the process cannot run one more route.
func (rs *Routes) addNew(c *coordination.StoredRoutes, spec control.RouteSpec, f *config.File) error {
	if err := rs.checkCount(countRoutes(f, c.Routes) + 1); err != nil {
		return fmt.Errorf("%w: %w", control.ErrInvalid, err)
	}
	return f.AddRoute(c, spec)
}

// Check returns the error that Add would return for a route whose name is not in use. It changes nothing.
func (rs *Routes) Check(ctx context.Context, spec control.RouteSpec) error {
	if rs.catalog == nil {
		return control.ErrUnsupported
	}
	defer backoff.Wake(rs.reread) // this read is not applied, and may have consumed a notification
	c, err := coordination.ReadRoutes(ctx, rs.catalog)
	if err != nil {
		return err
	}
	return rs.addNew(&c, spec, rs.listed.Load().file)
}

// Update changes a route that was added at run time. Every process then restarts the route.
func (rs *Routes) Update(ctx context.Context, name string, change func(*control.RouteSpec)) error {
	return rs.change(ctx, name, func(c *coordination.StoredRoutes, f *config.File) error {
		spec, err := f.RemoveRoute(c, name)
		if err != nil {
			return err
		}
		change(&spec)
		spec.Name = name
		return f.AddRoute(c, spec)
	})
}

// Remove implements api.Routes. Every process then drains the route. Its checkpoints are kept, so adding the route again
// copies nothing twice.
func (rs *Routes) Remove(ctx context.Context, name string) error {
	return rs.change(ctx, name, func(c *coordination.StoredRoutes, f *config.File) error {
		_, err := f.RemoveRoute(c, name)
		return err
	})
}

// change updates the catalog, and waits until the named route has passed its checks, has failed, or is gone.
func (rs *Routes) change(ctx context.Context, name string, change func(*coordination.StoredRoutes, *config.File) error) error {
	if rs.catalog == nil {
		return fmt.Errorf("%w: routes can be changed only in a process that has a YAML configuration file", control.ErrUnsupported)
	}
	err := coordination.UpdateRoutes(ctx, rs.catalog, func(c *coordination.StoredRoutes) error { return change(c, rs.listed.Load().file) })
	if err != nil {
		return err
	}
	if err = rs.Refresh(ctx); err != nil {
		return fmt.Errorf("the change was stored, but this process has not applied it yet: %w", err)
	}
	notFailed := func(r api.HostedRoute) bool { return r.Name == name && r.Err == nil }
	for l := rs.listed.Load(); slices.ContainsFunc(l.routes, notFailed); l = rs.listed.Load() {
		var checked <-chan struct{} // nil while an earlier instance of the route is stopping
		if r := l.built[name]; r != nil {
			checked = r.checked
		}
		select {
		case <-checked:
			return nil
		case <-l.replaced:
		case <-ctx.Done():
			return fmt.Errorf("the change was stored, but route %s has not started yet: %w", name, ctx.Err())
		}
	}
	return nil
}
