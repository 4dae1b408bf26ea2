package kafka

import (
	"context"

	"github.com/causeway-mirror/causeway/internal/kafka/statelog"
)

// keyCatalog is the versioned key of the deployment's catalog.
const keyCatalog = "catalog"

// Catalog implements coordination.Catalog with a record of the state topic.
type Catalog struct {
	state *statelog.Log
	watch *statelog.Watch
}

// NewCatalog returns the catalog in a state topic. It is usable until the log is closed.
func NewCatalog(state *statelog.Log) *Catalog {
	return &Catalog{state: state, watch: state.Watch(keyCatalog)}
}

// Read implements coordination.Catalog.
func (c *Catalog) Read(ctx context.Context) ([]byte, error) {
	c.watch.Take()
	entries, err := c.state.Get(ctx, keyCatalog)
	return entries[keyCatalog].Value, err
}

// Update implements coordination.Catalog.
func (c *Catalog) Update(ctx context.Context, change func([]byte) ([]byte, error)) error {
	return c.state.Update(ctx, []string{keyCatalog}, func(_ string, old []byte) ([]byte, error) { return change(old) })
}

// Changed implements coordination.Catalog.
func (c *Catalog) Changed() <-chan struct{} { return c.watch.Ready() }
