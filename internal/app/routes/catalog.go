package routes

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/causeway-mirror/causeway/internal/api"
	"github.com/causeway-mirror/causeway/internal/backoff"
	"github.com/causeway-mirror/causeway/internal/config"
	"github.com/causeway-mirror/causeway/internal/control"
	"github.com/causeway-mirror/causeway/internal/coordination"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/offsets"
)

const (
	catalogVersion = 1
	readTimeout    = 10 * time.Second
)

// catalog is the stored format of the routes that were added at run time.
type catalog struct {
	Version int                 `json:"v"`
	Routes  []control.RouteSpec `json:"routes,omitempty"`
	// Removed holds the fields that locate and identify the state of each removed route, because that state is kept.
	Removed []control.RouteSpec `json:"removed,omitempty"`
}

func decodeCatalog(text []byte) (catalog, error) {
	c := catalog{Version: catalogVersion}
	if text == nil {
		return c, nil
	}
	if err := json.Unmarshal(text, &c); err != nil {
		return c, fmt.Errorf("decode the stored routes: %w", err)
	}
	if c.Version != catalogVersion {
		return c, fmt.Errorf("the stored routes have format version %d, which needs a newer release", c.Version)
	}
	return c, nil
}

// Stored returns the routes in a catalog.
func Stored(ctx context.Context, from coordination.Catalog) ([]control.RouteSpec, error) {
	c, err := readCatalog(ctx, from)
	return c.Routes, err
}

// Removed returns the routes that were removed from a catalog. They have no topics, but may still have checkpoints.
func Removed(ctx context.Context, from coordination.Catalog) ([]control.RouteSpec, error) {
	c, err := readCatalog(ctx, from)
	return c.Removed, err
}

func readCatalog(ctx context.Context, from coordination.Catalog) (catalog, error) {
	text, err := from.Read(ctx)
	if err != nil {
		return catalog{}, fmt.Errorf("read the stored routes: %w", err)
	}
	return decodeCatalog(text)
}

func named(name string) func(control.RouteSpec) bool {
	return func(s control.RouteSpec) bool { return s.Name == name }
}

// followCatalog applies each change of the catalog until ctx ends. While the catalog is unreadable, the known routes
// continue.
func (h *Host) followCatalog(ctx context.Context) {
	retry := backoff.New(100*time.Millisecond, 2*time.Second)
	for ctx.Err() == nil {
		attempt, cancel := context.WithTimeout(ctx, readTimeout)
		err := h.Refresh(attempt)
		cancel()
		if err != nil {
			h.mu.Lock()
			h.catalogErr = err
			if !h.stopping {
				h.publishLocked()
			}
			h.mu.Unlock()
			_ = retry.Wait(ctx) // the loop checks ctx
			continue
		}
		retry.Reset()
		select {
		case <-h.cfg.Catalog.Changed():
		case <-h.reread:
		case <-ctx.Done():
		}
	}
}

// Refresh implements api.Routes. It reads the catalog, and starts and stops routes accordingly.
func (h *Host) Refresh(ctx context.Context) error {
	if h.cfg.Catalog == nil {
		return nil
	}
	select {
	case h.reading <- struct{}{}:
		defer func() { <-h.reading }()
	case <-ctx.Done():
		return fmt.Errorf("read the stored routes: %w", ctx.Err())
	}
	stored, err := Stored(ctx, h.cfg.Catalog)
	if err != nil {
		signal(h.reread) // the failed read may have consumed a notification
		return err
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	h.stored, h.catalogErr = stored, nil
	h.reconcileLocked(ctx)
	return nil
}

// Add implements api.Routes. It stores a route, and returns when this process has started the route or has failed to.
// The error wraps control.ErrExists if the name is in use, and control.ErrInvalid if the route is invalid.
func (h *Host) Add(ctx context.Context, spec control.RouteSpec) error {
	return h.change(ctx, spec.Name, func(c *catalog, f *config.File) error {
		if f.HasRoute(spec.Name) || slices.ContainsFunc(c.Routes, named(spec.Name)) {
			return fmt.Errorf("%w: there is already a route called %q", control.ErrExists, spec.Name)
		}
		return h.addNew(c, spec, f)
	})
}

// addNew adds a route to c, unless the process cannot run one more route.
func (h *Host) addNew(c *catalog, spec control.RouteSpec, f *config.File) error {
	if err := h.cfg.CheckCount(countRoutes(f, c.Routes) + 1); err != nil {
		return fmt.Errorf("%w: %w", control.ErrInvalid, err)
	}
	return c.add(spec, f)
}

// Check returns the error that Add would return for a route whose name is not in use. It changes nothing.
func (h *Host) Check(ctx context.Context, spec control.RouteSpec) error {
	if h.cfg.Catalog == nil {
		return control.ErrUnsupported
	}
	defer signal(h.reread) // this read is not applied, and may have consumed a notification
	c, err := readCatalog(ctx, h.cfg.Catalog)
	if err != nil {
		return err
	}
	return h.addNew(&c, spec, h.File())
}

// Update changes a route that was added at run time. Every process then restarts the route.
func (h *Host) Update(ctx context.Context, name string, change func(*control.RouteSpec)) error {
	return h.change(ctx, name, func(c *catalog, f *config.File) error {
		spec, err := c.remove(name, f)
		if err != nil {
			return err
		}
		change(&spec)
		spec.Name = name
		return c.add(spec, f)
	})
}

// Remove implements api.Routes. Every process then drains the route. Its checkpoints are kept, so adding the route again
// copies nothing twice.
func (h *Host) Remove(ctx context.Context, name string) error {
	return h.change(ctx, name, func(c *catalog, f *config.File) error {
		_, err := c.remove(name, f)
		return err
	})
}

func (c *catalog) add(spec control.RouteSpec, f *config.File) error {
	if i := slices.IndexFunc(c.Routes, named(spec.Like)); i >= 0 { // only a route of the file has further settings
		like := &c.Routes[i]
		spec.Like, spec.SyncACLs = like.Like, spec.SyncACLs || like.SyncACLs
		if len(spec.Groups) == 0 {
			spec.Groups = like.Groups
		}
	}
	err := f.CheckOverlap(&spec, append(f.RouteSpecs(), c.Routes...))
	if i := slices.IndexFunc(c.Removed, named(spec.Name)); i >= 0 && (c.Removed[i].Source != spec.Source || c.Removed[i].Target != spec.Target) {
		err = config.InvalidValue("name", spec.Name, fmt.Sprintf("holds the checkpoints of a route from %s to %s; choose another name",
			c.Removed[i].Source, c.Removed[i].Target))
	}
	if spec.Name == route.DefaultName {
		err = config.InvalidValue("name", spec.Name, "is reserved for a route of the configuration file")
	}
	if err != nil {
		return fmt.Errorf("%w: %s", control.ErrInvalid, strings.ReplaceAll(err.Error(), "\n", "; "))
	}
	c.Routes, c.Removed = append(c.Routes, spec), slices.DeleteFunc(c.Removed, named(spec.Name))
	return nil
}

func (c *catalog) remove(name string, f *config.File) (control.RouteSpec, error) {
	i := slices.IndexFunc(c.Routes, named(name))
	switch {
	case f.HasRoute(name):
		return control.RouteSpec{}, fmt.Errorf("%w: route %s is defined by the configuration file or the flags; change it there, or pause it",
			control.ErrUnsupported, name)
	case i < 0:
		return control.RouteSpec{}, &control.NotFoundError{What: "route", Name: name}
	}
	spec := c.Routes[i]
	c.Routes, c.Removed = slices.Delete(c.Routes, i, i+1), append(c.Removed, control.RouteSpec{
		Name: name, Source: spec.Source, Target: spec.Target, Rename: spec.Rename, Like: spec.Like, OffsetsGroup: spec.OffsetsGroup,
	})
	return spec, nil
}

// change updates the catalog, and waits until the named route is no longer starting.
func (h *Host) change(ctx context.Context, name string, change func(*catalog, *config.File) error) error {
	if h.cfg.Catalog == nil {
		return fmt.Errorf("%w: routes can be changed only in a process that has a YAML configuration file", control.ErrUnsupported)
	}
	err := h.cfg.Catalog.Update(ctx, func(old []byte) ([]byte, error) {
		c, err := decodeCatalog(old)
		if err == nil {
			err = change(&c, h.File())
		}
		if err != nil {
			return nil, err
		}
		text, err := json.Marshal(c)
		if len(text) > offsets.MaxDocumentBytes/2 { // ZooKeeper stores the text as an escaped string
			err = fmt.Errorf("%w: the stored routes would need %d bytes, but the limit is %d", control.ErrInvalid, len(text), offsets.MaxDocumentBytes/2)
		}
		return text, err
	})
	if err != nil {
		return err
	}
	if err = h.Refresh(ctx); err != nil {
		return fmt.Errorf("the change was stored, but this process has not applied it yet: %w", err)
	}
	starting := func(r api.HostedRoute) bool { return r.Name == name && r.Server == nil && r.Err == nil }
	for l := h.listed.Load(); slices.ContainsFunc(l.routes, starting); l = h.listed.Load() {
		select {
		case <-l.replaced:
		case <-ctx.Done():
			return fmt.Errorf("the change was stored, but route %s has not started yet: %w", name, ctx.Err())
		}
	}
	return nil
}

// ForBackend returns a stored route without the fields that the backend of f does not have.
func ForBackend(spec control.RouteSpec, f *config.File) control.RouteSpec {
	if f.Offsets.Store != config.StoreZooKeeper {
		spec.OffsetsGroup = ""
	}
	return spec
}

// Copy copies a catalog to the backend of f. It fails if that backend already has other routes.
func Copy(ctx context.Context, from, to coordination.Catalog, f *config.File) error {
	c, err := readCatalog(ctx, from)
	if err != nil || len(c.Routes)+len(c.Removed) == 0 {
		return err
	}
	for _, specs := range [][]control.RouteSpec{c.Routes, c.Removed} {
		for i := range specs {
			specs[i] = ForBackend(specs[i], f)
		}
	}
	text, err := json.Marshal(c)
	if err != nil {
		return err
	}
	return to.Update(ctx, func(old []byte) ([]byte, error) {
		if old != nil && !bytes.Equal(old, text) {
			return nil, fmt.Errorf("the new backend already stores other routes: %w", control.ErrConflict)
		}
		return text, nil
	})
}

// signal wakes the receiver of a channel with a buffer of one, without blocking.
func signal(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}
