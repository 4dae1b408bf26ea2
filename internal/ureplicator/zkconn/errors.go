package zkconn

import (
	"errors"
	"fmt"
	"io/fs"
	"net"
	"slices"

	"github.com/go-zookeeper/zk"
)

// The errors of requests. Compare with errors.Is.
var (
	ErrNotFound   = errors.New("znode does not exist")
	ErrExists     = errors.New("znode already exists")
	ErrBadVersion = errors.New("znode has a different version")
	ErrNotEmpty   = errors.New("znode has children")
	// ErrDenied means that an ACL rejected the request (NoAuth). It matches fs.ErrPermission.
	ErrDenied = fmt.Errorf("%w", fs.ErrPermission)
	// ErrInvalid means that the request can never succeed, for example because its path is invalid.
	ErrInvalid = errors.New("invalid request")
	// ErrTooLarge means that the request exceeds ZooKeeper's size limit. It was not sent.
	ErrTooLarge = errors.New("too large for ZooKeeper")
	// ErrLost means that the connection was lost after the request was sent. The request may have been applied.
	ErrLost = errors.New("connection lost, the outcome is unknown")
	// ErrExpired means that the session has expired and its ephemeral nodes are deleted.
	ErrExpired = errors.New("session expired")
	// ErrClosed means that Close was called.
	ErrClosed = errors.New("session closed")

	// errUnreachable means that the request was not sent because no server could be reached.
	errUnreachable = errors.New("no server is reachable")
)

// OpError is a failed request.
type OpError struct {
	Op string // such as "get" or "create"
	// Path is the znode of the failed request. For a transaction, it is the znode of the failed operation. If that
	// operation is unknown, it is the znode of the first operation.
	Path string
	Err  error
}

func (e *OpError) Error() string { return fmt.Sprintf("%s %s: %v", e.Op, e.Path, e.Err) }

func (e *OpError) Unwrap() error { return e.Err }

// MultiError identifies the operation that made a transaction fail.
type MultiError struct {
	Index int
	Err   error
}

func (e *MultiError) Error() string {
	return fmt.Sprintf("operation %d of a transaction: %v", e.Index, e.Err)
}

func (e *MultiError) Unwrap() error { return e.Err }

// translate converts an error of the client library.
func translate(err error) error {
	var network net.Error
	switch {
	case err == nil:
		return nil
	case errors.Is(err, zk.ErrNoNode):
		return ErrNotFound
	case errors.Is(err, zk.ErrNodeExists):
		return ErrExists
	case errors.Is(err, zk.ErrBadVersion):
		return ErrBadVersion
	case errors.Is(err, zk.ErrNotEmpty):
		return ErrNotEmpty
	case isAny(err, zk.ErrNoAuth, zk.ErrInvalidACL, zk.ErrAuthFailed):
		return ErrDenied
	case isAny(err, zk.ErrInvalidPath, zk.ErrBadArguments, zk.ErrNoChildrenForEphemerals, zk.ErrAPIError):
		return fmt.Errorf("%w: %w", ErrInvalid, err)
	case errors.Is(err, zk.ErrSessionExpired):
		return ErrExpired
	case errors.Is(err, zk.ErrNoServer):
		return errUnreachable
	case errors.Is(err, zk.ErrShortBuffer):
		return ErrTooLarge
	case isAny(err, zk.ErrConnectionClosed, zk.ErrClosing, zk.ErrSessionMoved, net.ErrClosed), errors.As(err, &network):
		return ErrLost
	}
	return err
}

// IsResponse reports whether err is an error response from a server. Such a response proves that the session was alive
// and that the request was not applied.
func IsResponse(err error) bool {
	return isAny(err, ErrNotFound, ErrExists, ErrBadVersion, ErrNotEmpty, ErrDenied)
}

// AccessDenied reports whether ZooKeeper rejected the credentials, or an ACL rejected a request.
func AccessDenied(err error) bool { return isAny(err, ErrDenied, zk.ErrAuthFailed) }

func isAny(err error, targets ...error) bool {
	return slices.ContainsFunc(targets, func(target error) bool { return errors.Is(err, target) })
}
