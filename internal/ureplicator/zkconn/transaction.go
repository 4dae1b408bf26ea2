package zkconn

import (
	"context"
	"errors"
	"path"
	"slices"

	"github.com/go-zookeeper/zk"
)

// DeletesPerTransaction limits the deletions in one transaction. Larger transactions were no faster in benchmarks.
const DeletesPerTransaction = 250

// Op is one operation of a transaction.
type Op struct {
	Path    string
	Data    []byte
	version int32
	kind    opKind
}

type opKind int8

const (
	opCreate opKind = iota
	opCreateEphemeral
	opSet
	opDelete
	opCheck
)

// CreateOp creates a persistent znode.
func CreateOp(node string, data []byte) Op { return Op{kind: opCreate, Path: node, Data: data} }

// CreateEphemeralOp creates a znode that is deleted when the session ends.
func CreateEphemeralOp(node string, data []byte) Op {
	return Op{kind: opCreateEphemeral, Path: node, Data: data}
}

// SetOp replaces a znode's data.
func SetOp(node string, data []byte, version int32) Op {
	return Op{kind: opSet, Path: node, Data: data, version: version}
}

// DeleteOp removes a znode.
func DeleteOp(node string, version int32) Op { return Op{kind: opDelete, Path: node, version: version} }

// CheckOp makes the transaction fail unless the znode has the given version.
func CheckOp(node string, version int32) Op { return Op{kind: opCheck, Path: node, version: version} }

// IsDelete reports whether the operation removes a znode.
func (o Op) IsDelete() bool { return o.kind == opDelete }

// Size is an upper bound for the size of the operation in a request, in bytes.
func (o Op) Size() int { return len(o.Path) + len(o.Data) + opBytes }

func (o Op) request(s *Session) any {
	full := s.full(o.Path)
	switch o.kind {
	case opCreate:
		return &zk.CreateRequest{Path: full, Data: o.Data, Acl: s.acl}
	case opCreateEphemeral:
		return &zk.CreateRequest{Path: full, Data: o.Data, Acl: s.acl, Flags: zk.FlagEphemeral}
	case opSet:
		return &zk.SetDataRequest{Path: full, Data: o.Data, Version: o.version}
	case opDelete:
		return &zk.DeleteRequest{Path: full, Version: o.version}
	case opCheck:
		return &zk.CheckVersionRequest{Path: full, Version: o.version}
	}
	panic("BUG: unknown operation")
}

// Multi applies all operations or none. If one operation caused the failure, the error contains a *MultiError.
func (s *Session) Multi(ctx context.Context, ops ...Op) error {
	if len(ops) == 0 {
		return nil
	}
	requests := make([]any, len(ops))
	size := 0
	for i, op := range ops {
		requests[i] = op.request(s)
		size += op.Size() + len(s.chroot)
	}

	if err := checkSize("transact", ops[0].Path, size); err != nil {
		return err
	}
	failed := -1
	err := s.do(ctx, "transact", ops[0].Path, false, func() error {
		results, err := s.conn.Multi(requests...)
		if err == nil {
			return nil
		}
		for i, result := range results { // The first error is the cause. Later operations report that they were skipped.
			if result.Error != nil {
				failed = i
				return result.Error
			}
		}
		return err
	})
	if op, ok := errors.AsType[*OpError](err); ok && IsResponse(err) && failed >= 0 && failed < len(ops) {
		return &OpError{Op: "transact", Path: ops[failed].Path, Err: &MultiError{Index: failed, Err: op.Err}}
	}
	return err
}

// Chunks splits ops, in order, into transactions that fit in one request and have at most limit operations.
func Chunks(ops []Op, limit int) [][]Op {
	var chunks [][]Op
	for len(ops) > 0 {
		n := 0
		size := opBytes
		for n < len(ops) && n < limit && (n == 0 || size+ops[n].Size() <= maxRequestBytes/2) {
			size += ops[n].Size()
			n++
		}
		chunks = append(chunks, ops[:n])
		ops = ops[n:]
	}
	return chunks
}

// DeleteTree removes a znode and its descendants. A concurrent delete is not an error. A concurrent create can cause
// ErrNotEmpty.
func (s *Session) DeleteTree(ctx context.Context, root string) error {
	ops, err := s.DeleteTreeOps(ctx, root)
	if err != nil {
		return err
	}
	for _, chunk := range Chunks(ops, DeletesPerTransaction) {
		err := s.Multi(ctx, chunk...)
		if isAny(err, ErrNotFound, ErrLost) {
			for _, op := range chunk {
				if err = s.DeleteIfExists(ctx, op.Path); err != nil {
					break
				}
			}
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// DeleteTreeOps returns the operations that remove the existing roots and their descendants, children before parents.
func (s *Session) DeleteTreeOps(ctx context.Context, roots ...string) ([]Op, error) {
	var ops []Op
	for level := roots; len(level) > 0; {
		found := make([][]Op, len(level))
		children := make([][]string, len(level))
		err := s.Each(ctx, len(level), func(ctx context.Context, i int) error {
			names, err := s.Children(ctx, level[i], nil)
			if errors.Is(err, ErrNotFound) {
				return nil
			}
			found[i] = []Op{DeleteOp(level[i], AnyVersion)}
			for _, name := range names {
				children[i] = append(children[i], level[i]+"/"+name)
			}
			return err
		})
		if err != nil {
			return nil, err
		}
		ops = append(ops, slices.Concat(found...)...)
		level = slices.Concat(children...)
	}
	slices.Reverse(ops)
	return ops, nil
}

// DeleteTreeAtVersion removes a znode and its descendants in one transaction, if the znode has the given version.
func (s *Session) DeleteTreeAtVersion(ctx context.Context, node string, version int32) error {
	ops, err := s.DeleteTreeOps(ctx, node)
	if err != nil || len(ops) == 0 {
		return err
	}
	ops[len(ops)-1] = DeleteOp(node, version)
	return s.Multi(ctx, ops...)
}

// DeleteUnchanged removes a znode and its descendants if the znode still has the given version, and otherwise returns
// ErrBadVersion. It also removes the parent if the parent is then empty. A missing znode is not an error.
func (s *Session) DeleteUnchanged(ctx context.Context, node string, version int32) error {
	err := s.Delete(ctx, node, version)
	if errors.Is(err, ErrNotEmpty) {
		err = s.DeleteTreeAtVersion(ctx, node, version)
	}
	if err != nil && !errors.Is(err, ErrNotFound) {
		return err
	}
	if err := s.Delete(ctx, path.Dir(node), AnyVersion); !isAny(err, ErrNotEmpty, ErrNotFound) {
		return err
	}
	return nil
}
