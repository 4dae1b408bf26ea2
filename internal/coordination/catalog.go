package coordination

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"

	"github.com/causeway-mirror/causeway/internal/format"
	"github.com/causeway-mirror/causeway/internal/kv"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/offsets"
)

// Catalog stores one document: the routes that were added at run time, and whose state is in the same place. It is safe
// for concurrent use.
type Catalog interface {
	// Read returns the document, or nil if none is stored. The result includes every update that completed before the
	// call.
	Read(ctx context.Context) ([]byte, error)
	// Update replaces the document with compare-and-set. It may call change more than once.
	Update(ctx context.Context, change func(old []byte) ([]byte, error)) error
	// Changed receives a value when another process may have changed the document since the last Read.
	Changed() <-chan struct{}
}

// StoredRoutes is the document in a Catalog. It holds only the names of clusters. Each process finds the addresses and
// credentials in its own configuration.
type StoredRoutes struct {
	Version int          `json:"v"`
	Routes  []route.Spec `json:"routes,omitempty"`
	// Removed holds the fields that locate and identify the state of each removed route, because that state is kept.
	Removed []route.Spec `json:"removed,omitempty"`
	// OtherTargets holds the storage keys of the routes that the catalogs of other clusters have had, by cluster. If such a
	// cluster is lost, a new process thus knows that its list of routes may be incomplete.
	OtherTargets map[string][]string `json:"routes_elsewhere,omitempty"`
	// Uses holds the directions that read from this cluster and are not listed, by storage key. The state of such a
	// direction is on the other cluster, and must not be needed to know that.
	Uses map[string]route.Use `json:"uses,omitempty"`
	// Renamed maps the former names of routes into this cluster to their current names. The catalog of a route's source may
	// be unreachable during a rename, so its entries are read through WithNames.
	Renamed map[string]string `json:"renamed,omitempty"`
}

// Has reports whether a direction is stored and has not been removed.
func (s StoredRoutes) Has(id route.ID) bool {
	return slices.ContainsFunc(s.Routes, func(r route.Spec) bool { return r.ID() == id })
}

// ReadRoutes returns the routes in a catalog.
func ReadRoutes(ctx context.Context, from Catalog) (StoredRoutes, error) {
	text, err := from.Read(ctx)
	if err != nil {
		return StoredRoutes{}, fmt.Errorf("read the stored routes: %w", err)
	}
	return decodeRoutes(text)
}

// MaxRoutesBytes is the size limit of StoredRoutes as JSON. ZooKeeper stores the text as an escaped string, which can be
// twice as long.
const MaxRoutesBytes = offsets.MaxDocumentBytes / 2

// UpdateRoutes changes the routes in a catalog with compare-and-set. It may call change more than once.
func UpdateRoutes(ctx context.Context, in Catalog, change func(*StoredRoutes) error) error {
	return in.Update(ctx, func(old []byte) ([]byte, error) {
		stored, err := decodeRoutes(old)
		if err != nil {
			return nil, err
		}
		if err := change(&stored); err != nil {
			return nil, err
		}
		text, err := json.Marshal(stored)
		if len(text) > MaxRoutesBytes {
			err = fmt.Errorf("%w: the stored routes would need %d bytes, but the limit is %d",
				route.ErrInvalid, len(text), MaxRoutesBytes)
		}
		return text, err
	})
}

func decodeRoutes(text []byte) (StoredRoutes, error) {
	stored := StoredRoutes{Version: format.Version}
	if text == nil {
		return stored, nil
	}
	if err := format.Decode(text, &stored); err != nil {
		return stored, fmt.Errorf("decode the stored routes: %w", err)
	}
	if err := format.CheckVersion(stored.Version); err != nil {
		return stored, fmt.Errorf("decode the stored routes: %w", err)
	}
	return stored, nil
}

// KeyCatalog is the versioned key of a store's catalog.
const KeyCatalog = "catalog"

// storedCatalog implements Catalog with one key of a kv.Store.
type storedCatalog struct {
	state kv.Store
	watch kv.Watch
}

// NewCatalog returns the catalog in a store. It is usable until the store is closed.
func NewCatalog(state kv.Store) Catalog {
	return &storedCatalog{state: state, watch: state.Watch(KeyCatalog)}
}

// Read implements Catalog.
func (c *storedCatalog) Read(ctx context.Context) ([]byte, error) {
	c.watch.Take()
	entries, err := c.state.Get(ctx, KeyCatalog)
	return entries[KeyCatalog].Value, err
}

// Update implements Catalog.
func (c *storedCatalog) Update(ctx context.Context, change func([]byte) ([]byte, error)) error {
	return c.state.Update(ctx, []string{KeyCatalog}, func(_ string, old []byte) ([]byte, error) { return change(old) })
}

// Changed implements Catalog.
func (c *storedCatalog) Changed() <-chan struct{} { return c.watch.Ready() }
