package helix

import (
	"context"
	"errors"

	"github.com/hashicorp/go-hclog"

	"github.com/causeway-mirror/causeway/internal/ureplicator/zkconn"
)

// Session is a ZooKeeper session that also reads and updates Helix records. An expired session is not replaced, so a
// write can never be sent in a later session.
type Session struct{ *zkconn.Session }

// Open starts a session and waits until it is established or ctx ends. The caller must call Close.
func Open(ctx context.Context, cfg Config, log hclog.Logger) (*Session, error) {
	s, err := zkconn.Connect(ctx, zkconn.Config{Address: cfg.ZooKeeper, Security: cfg.Security, SessionTimeout: cfg.SessionTimeout}, log)
	if err != nil {
		return nil, err
	}
	if err := s.Wait(ctx, cfg.Waiting); err != nil {
		s.Close()
		return nil, err
	}
	return &Session{s}, nil
}

// GetRecord reads the record in a znode. If it returns ErrMalformed or ErrEmpty, the watch is still set and the Stat is
// valid.
func (s *Session) GetRecord(ctx context.Context, path string, notify Notify) (*Record, Stat, error) {
	data, stat, err := s.Get(ctx, path, notify)
	if err != nil {
		return nil, stat, err
	}
	record, err := DecodeRecord(data)
	if err != nil {
		return nil, stat, &OpError{Op: "decode", Path: path, Err: err}
	}
	return record, stat, nil
}

// Update changes a record by compare-and-set. change receives the stored record, or an empty one with the given ID. It is
// called again after a conflict or a lost response, so it must be idempotent. A missing record is created with its
// ancestors, and an unchanged one is not written. If change fails, Update writes nothing and returns that error.
func (s *Session) Update(ctx context.Context, path, id string, change func(*Record) error) error {
	return s.update(ctx, updateTarget{path: path, id: id}, s.Multi, change)
}

// updateTarget identifies the record to update.
type updateTarget struct {
	path, id  string
	mustExist bool // return ErrNotFound instead of creating a missing record
}

// update works like Update, but sends the writes through the function that the caller provides.
func (s *Session) update(ctx context.Context, u updateTarget, write func(context.Context, ...Op) error, change func(*Record) error) error {
	for {
		record, stat, err := s.GetRecord(ctx, u.path, nil)
		absent := errors.Is(err, ErrNotFound) && !u.mustExist
		if absent || errors.Is(err, ErrEmpty) {
			record, err = NewRecord(u.id), nil
		}
		if err != nil {
			return err
		}
		if record.ID == "" {
			record.ID = u.id
		}
		before := record.Clone()
		if err := change(record); err != nil {
			return err
		}
		if record.Equal(before) && !absent {
			return nil
		}
		data, err := record.Encode()
		if err != nil {
			return &OpError{Op: "set", Path: u.path, Err: err}
		}
		op := zkconn.SetOp(u.path, data, stat.Version)
		if absent {
			op = zkconn.CreateOp(u.path, data)
		}
		switch err := write(ctx, op); {
		case errors.Is(err, ErrDeposed):
			return err
		case errors.Is(err, ErrNotFound) && absent:
			if err := s.CreateParents(ctx, u.path); err != nil {
				return err
			}
		case errors.Is(err, ErrBadVersion), errors.Is(err, ErrExists), errors.Is(err, ErrLost), errors.Is(err, ErrNotFound):
		default:
			return err
		}
	}
}
