package bolt

import (
	"bytes"
	"context"

	"go.etcd.io/bbolt"

	"github.com/causeway-mirror/causeway/offsets"
)

// documentKey returns the key of a document in the route bucket. Older releases read only stateKey from that bucket.
func documentKey(name string) []byte { return []byte("document/" + name) }

// Document implements offsets.DocumentStore.
func (s *Store) Document(ctx context.Context, name string) (text []byte, err error) {
	err = s.view(ctx, "load document "+name, func(tx *bbolt.Tx) error {
		stored, err := readDocument(tx, name)
		text = bytes.Clone(stored)
		return err
	})
	return text, err
}

// SwapDocument implements offsets.DocumentStore.
func (s *Store) SwapDocument(ctx context.Context, name string, old, next []byte) error {
	return s.update(ctx, "save document "+name, func(tx *bbolt.Tx) error {
		switch stored, err := readDocument(tx, name); {
		case err != nil:
			return err
		case !bytes.Equal(stored, old):
			return offsets.ErrConflict
		}
		return put(tx.Bucket(routeBucket()), documentKey(name), next)
	})
}

func readDocument(tx *bbolt.Tx, name string) ([]byte, error) {
	value := tx.Bucket(routeBucket()).Get(documentKey(name))
	if value == nil {
		return nil, nil
	}
	return verifyChecksum(documentKey(name), value)
}
