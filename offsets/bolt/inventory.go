package bolt

import (
	"bytes"
	"context"

	"go.etcd.io/bbolt"

	"github.com/causeway-mirror/causeway/offsets"
)

// Inventory lists the contents of the store.
func (s *Store) Inventory(ctx context.Context) (all offsets.Inventory, err error) {
	err = s.view(ctx, "list checkpoints", func(tx *bbolt.Tx) error {
		err := tx.Bucket(checkpointsBucket()).ForEach(func(key, _ []byte) error {
			p, err := parsePartitionKey(key)
			all.Partitions = append(all.Partitions, p)
			return err
		})
		if err != nil {
			return err
		}
		return tx.Bucket(routeBucket()).ForEach(func(key, _ []byte) error {
			if name, ok := bytes.CutPrefix(key, documentKey("")); ok {
				all.Documents = append(all.Documents, string(name))
			}
			return nil
		})
	})
	return all, err
}
