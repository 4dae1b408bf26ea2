package local

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"sync"

	"github.com/causeway-mirror/causeway/internal/replace"
)

// Catalog implements coordination.Catalog with a file in the state directory.
type Catalog struct {
	Dir string

	updating sync.Mutex
}

func (c *Catalog) path() string { return filepath.Join(c.Dir, "routes.json") }

// Read implements coordination.Catalog.
func (c *Catalog) Read(context.Context) ([]byte, error) {
	text, err := os.ReadFile(c.path())
	if errors.Is(err, os.ErrNotExist) {
		return nil, nil
	}
	return text, err
}

// Update implements coordination.Catalog.
func (c *Catalog) Update(ctx context.Context, change func([]byte) ([]byte, error)) error {
	c.updating.Lock()
	defer c.updating.Unlock()
	text, err := c.Read(ctx)
	if err == nil {
		text, err = change(text)
	}
	if err == nil {
		err = os.MkdirAll(c.Dir, 0o700)
	}
	if err != nil {
		return err
	}
	return replace.File(c.path(), text)
}

// Changed implements coordination.Catalog. No other process uses the state directory.
func (*Catalog) Changed() <-chan struct{} { return nil }
