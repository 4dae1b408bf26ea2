package zkoffsets

import (
	"bytes"
	"context"

	"github.com/causeway-mirror/causeway/offsets"
)

// Document implements offsets.DocumentStore.
func (s *Store) Document(ctx context.Context, name string) ([]byte, error) {
	var n node
	err := s.read(ctx, "load document "+name, func(ctx context.Context) (err error) {
		n, err = s.readDocument(ctx, name)
		return err
	})
	return n.data, err
}

// SwapDocument implements offsets.DocumentStore. If the response to a successful write is lost, it returns
// offsets.ErrConflict.
func (s *Store) SwapDocument(ctx context.Context, name string, old, next []byte) error {
	return s.retry(ctx, "save document "+name, func(ctx context.Context) error {
		n, err := s.readDocument(ctx, name)
		if err != nil {
			return err
		}
		if !bytes.Equal(n.data, old) {
			return offsets.ErrConflict
		}
		if err = s.makeParents(ctx, s.paths.documents()); err != nil {
			return err
		}
		if err = s.session.Multi(ctx, replace(n.version, s.paths.documents()+"/"+name, next)); isConflict(err) {
			s.parents.forget() // a parent znode may have been deleted
			return offsets.ErrConflict
		}
		return err
	})
}

func (s *Store) readDocument(ctx context.Context, name string) (node, error) {
	if err := s.sync(ctx); err != nil {
		return node{}, err
	}
	return s.get(ctx, s.paths.documents()+"/"+name)
}
