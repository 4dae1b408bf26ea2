package zkoffsets

import (
	"context"
	"errors"
	"strings"
	"sync"

	"github.com/causeway-mirror/causeway/internal/ureplicator/zkconn"
)

// parents caches the parent znodes that are known to exist.
type parents struct {
	mu    sync.Mutex
	known map[string]bool // guarded by mu
}

func (p *parents) has(path string) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.known[path]
}

func (p *parents) add(path string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.known == nil {
		p.known = map[string]bool{}
	}
	p.known[path] = true
}

func (p *parents) forget() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.known = nil
}

// makeParents creates empty znodes and their ancestors if they do not exist. It never creates the chroot.
func (s *Store) makeParents(ctx context.Context, paths ...string) error {
	for _, path := range paths {
		if err := s.makeParent(ctx, path); err != nil {
			return err
		}
	}
	return nil
}

func (s *Store) makeParent(ctx context.Context, path string) error {
	if path == s.root || s.parents.has(path) {
		return nil
	}
	if err := s.makeParent(ctx, path[:strings.LastIndexByte(path, '/')]); err != nil {
		return err
	}
	err := s.session.ExistsIfDenied(ctx, path, s.session.Create(ctx, path, nil))
	if errors.Is(err, zkconn.ErrNotFound) && path[:strings.LastIndexByte(path, '/')] == s.root {
		return s.noRoot()
	}
	if err != nil && !errors.Is(err, zkconn.ErrExists) {
		return err
	}
	s.parents.add(path)
	return nil
}
