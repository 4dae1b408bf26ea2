package zookeeper

import (
	"context"
	"errors"
	"sync"

	"github.com/hashicorp/go-hclog"

	"github.com/causeway-mirror/causeway/internal/backoff"
	"github.com/causeway-mirror/causeway/internal/ureplicator/helix"
	"github.com/causeway-mirror/causeway/internal/ureplicator/zkconn"
)

// The znode of the catalog in the property store, and the field of its record.
const catalogNode, fieldDocument = "routes", "document"

// Catalog implements coordination.Catalog with a znode in the property store of the deployment's Helix cluster.
type Catalog struct {
	sessions *Coordinator // only its auxiliary session is used
	path     string
	changed  chan struct{}

	mu       sync.Mutex
	watched  *helix.Session // the session whose end signals changed
	watching sync.WaitGroup
}

// NewCatalog returns a catalog. It does no I/O. The caller must call Close.
func NewCatalog(cfg helix.Config, log hclog.Logger) *Catalog {
	return &Catalog{
		sessions: NewCoordinator(helix.ControllerConfig{Config: cfg}, "", log, nil),
		path:     cfg.Cluster.Property(propertyNode, catalogNode),
		changed:  make(chan struct{}, 1),
	}
}

// Close closes the ZooKeeper session.
func (c *Catalog) Close() {
	c.sessions.Close()
	c.watching.Wait()
}

// Read implements coordination.Catalog.
func (c *Catalog) Read(ctx context.Context) ([]byte, error) {
	s, err := c.sessions.auxSession(ctx)
	if err != nil {
		return nil, err
	}
	if err = s.Sync(ctx, c.path); err != nil { // the server of this session may lag behind ZooKeeper's leader
		return nil, err
	}
	if exists, _, err := s.Exists(ctx, c.path, c.watch(s)); err != nil || !exists {
		return nil, err
	}

	record, _, err := s.GetRecord(ctx, c.path, nil)
	if errors.Is(err, helix.ErrNotFound) || errors.Is(err, helix.ErrEmpty) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	return documentOf(record), nil
}

// watch returns the callback for a watch in the given session. No watch fires when a session ends, so that is signaled
// separately. watch returns nil if the session already has a watch, because each watch uses memory until it fires.
func (c *Catalog) watch(s *helix.Session) zkconn.Notify {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.watched != s {
		c.watched = s
		c.watching.Go(func() {
			<-s.Done()
			backoff.Wake(c.changed)
		})
	}
	if s.Watches(c.path) > 0 {
		return nil
	}
	return func() { backoff.Wake(c.changed) }
}

func documentOf(record *helix.Record) []byte {
	if text := record.Simple[fieldDocument]; text != "" {
		return []byte(text)
	}
	return nil
}

// Update implements coordination.Catalog.
func (c *Catalog) Update(ctx context.Context, change func([]byte) ([]byte, error)) error {
	s, err := c.sessions.auxSession(ctx)
	if err != nil {
		return err
	}
	return s.Update(ctx, c.path, catalogNode, func(record *helix.Record) error {
		text, err := change(documentOf(record))
		record.Simple[fieldDocument] = string(text)
		return err
	})
}

// Changed implements coordination.Catalog.
func (c *Catalog) Changed() <-chan struct{} { return c.changed }
