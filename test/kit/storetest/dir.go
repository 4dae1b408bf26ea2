package storetest

import (
	"github.com/causeway-mirror/causeway/internal/kv/bolt"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/offsets/kvstore"
)

// Dir is the checkpoint store of the default route in a state directory.
type Dir struct {
	*kvstore.Store

	file *bolt.Store
}

// OpenDir opens the checkpoints that `causeway run --state dir` stores for its default route.
func OpenDir(dir string) (*Dir, error) {
	file, err := bolt.Open(dir)
	if err != nil {
		return nil, err
	}
	return &Dir{Store: kvstore.New(file, route.DefaultName), file: file}, nil
}

// Close releases the directory.
func (d *Dir) Close() error { return d.file.Close() }
