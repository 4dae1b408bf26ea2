package helix

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/causeway-mirror/causeway/internal/ureplicator/zkconn"
)

// Session is a ZooKeeper session that also reads and updates Helix records. An expired session is not replaced, so a
// write can never be sent in a later session.
type Session struct{ *zkconn.Session }

// Open starts a session and waits until it is established or ctx ends. The caller must call Close.
func Open(ctx context.Context, cfg Config, log hclog.Logger) (*Session, error) {
	s, err := zkconn.Connect(ctx, zkconn.Config{
		Address:        cfg.ZooKeeper,
		Security:       cfg.Security,
		SessionTimeout: cfg.SessionTimeout,
	}, log)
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

// getRecords reads records of a directory concurrently, and returns them in the order of the names. The result is nil
// for a znode that was deleted or is unreadable. skipped is called, concurrently, for each unreadable znode.
func (s *Session) getRecords(
	ctx context.Context, dir string, names []string, skipped func(path string, err error),
) ([]*Record, error) {
	records := make([]*Record, len(names))
	err := s.Each(ctx, len(names), func(ctx context.Context, i int) (err error) {
		path := dir + "/" + names[i]
		if records[i], _, err = s.GetRecord(ctx, path, nil); isUnreadable(err) {
			skipped(path, err)
		} else if !errors.Is(err, ErrNotFound) {
			return err
		}
		return nil
	})
	return records, err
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
func (s *Session) update(
	ctx context.Context, target updateTarget, write func(context.Context, ...Op) error, change func(*Record) error,
) error {
	for {
		record, stat, err := s.GetRecord(ctx, target.path, nil)
		absent := errors.Is(err, ErrNotFound) && !target.mustExist
		if absent || errors.Is(err, ErrEmpty) {
			record = NewRecord(target.id)
			err = nil
		}
		if err != nil {
			return err
		}
		if record.ID == "" {
			record.ID = target.id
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
			return &OpError{Op: "set", Path: target.path, Err: err}
		}
		op := zkconn.SetOp(target.path, data, stat.Version)
		if absent {
			op = zkconn.CreateOp(target.path, data)
		}

		switch err := write(ctx, op); {
		case errors.Is(err, ErrDeposed):
			return err
		case errors.Is(err, ErrNotFound) && absent:
			if err := s.CreateParents(ctx, target.path); err != nil {
				return err
			}
		case errors.Is(err, ErrBadVersion), errors.Is(err, ErrExists), errors.Is(err, ErrLost),
			errors.Is(err, ErrNotFound):
		default:
			return err
		}
	}
}

// These aliases name the types that appear in the methods of a Session.
type (
	// Stat is the metadata of a znode.
	Stat = zkconn.Stat
	// Notify is the callback of a watch.
	Notify = zkconn.Notify
	// Op is one operation of a multi-operation transaction.
	Op = zkconn.Op
	// OpError is the error of a single request.
	OpError = zkconn.OpError
	// MultiError is the error of a multi-operation transaction.
	MultiError = zkconn.MultiError
)

// AnyVersion makes a write unconditional.
const AnyVersion = zkconn.AnyVersion

// The errors of a Session's requests. Package zkconn describes them.
var (
	ErrNotFound   = zkconn.ErrNotFound
	ErrExists     = zkconn.ErrExists
	ErrBadVersion = zkconn.ErrBadVersion
	ErrNotEmpty   = zkconn.ErrNotEmpty
	ErrDenied     = zkconn.ErrDenied
	ErrTooLarge   = zkconn.ErrTooLarge
	ErrLost       = zkconn.ErrLost
	ErrExpired    = zkconn.ErrExpired
	ErrClosed     = zkconn.ErrClosed
)

// Errors of the Helix protocol. Compare them with errors.Is.
var (
	// ErrMalformed means that the data of a znode is not a valid record. The wrapping error gives the reason.
	ErrMalformed = errors.New("malformed record")
	// ErrEmpty means that a znode that should contain a record has no data.
	ErrEmpty = errors.New("empty record")
	// ErrDeposed means that a leader's write failed because another controller has since been elected.
	ErrDeposed = errors.New("no longer the leader")
	// ErrRejected means that a precondition of the operation is not met. Nothing was changed.
	ErrRejected = errors.New("operation rejected")
	// ErrNotSetUp means that some required Helix znodes of the cluster or the instance are missing.
	ErrNotSetUp = errors.New("not set up")
)

// isUnreadable reports whether a znode exists but is malformed, empty or protected by an ACL. Another client wrote such
// a znode, so callers skip it and continue.
func isUnreadable(err error) bool {
	return errors.Is(err, ErrMalformed) || errors.Is(err, ErrEmpty) || errors.Is(err, ErrDenied)
}

// MissingError lists required znodes that do not exist. It matches ErrNotSetUp.
type MissingError struct {
	Subject    string // for example "cluster mirrors" or "instance worker-1"
	Paths      []string
	AllMissing bool   // none of the required znodes exists
	Root       string // the session's chroot; set only if the chroot is missing too
}

func (e *MissingError) Error() string {
	if e.Root != "" {
		return fmt.Sprintf("%s is not set up: ZooKeeper path %s does not exist", e.Subject, e.Root)
	}
	return fmt.Sprintf("%s is not set up: missing %s", e.Subject, strings.Join(e.Paths, ", "))
}

// Is reports whether target is ErrNotSetUp.
func (*MissingError) Is(target error) bool { return target == ErrNotSetUp }

// InstanceInUseError means that another live process is using the instance name.
type InstanceInUseError struct {
	Instance string
	Session  string        // session ID of the other process
	Process  string        // <pid>@<host> as reported by the other process; may be empty
	Waited   time.Duration // how long this process waited for the live instance znode to expire
}

func (e *InstanceInUseError) Error() string {
	return fmt.Sprintf("instance %s is still in use by another process (%s, "+
		"session %s) after waiting %s: give each worker its own id",
		e.Instance, e.Process, e.Session, e.Waited)
}
