package zkconn

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"path"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/go-zookeeper/zk"
	"github.com/hashicorp/go-hclog"

	"github.com/causeway-mirror/causeway/internal/backoff"
)

// AllNodes is the limit that makes Inspect visit every node.
const AllNodes = math.MaxInt

// Tree is a znode that belongs to a route, with all its descendants. The znode is the root of either the route's Helix
// cluster or its consumer group.
//
// Ancestors such as the chroot and /consumers count as part of the tree if they contain nothing else. An ancestor that
// is shared with Kafka or with another route is never reported or changed. The ZooKeeper root is never reported or
// changed either.
type Tree struct {
	Address  string // the servers and the chroot
	Security Security
	Path     string // includes the chroot
	// Sibling is the path of the route's other znode tree. A route has two trees: its Helix cluster and its consumer
	// group. Sibling is set only if both trees use the same ensemble and credentials.
	Sibling string
}

// HelixTree returns the tree of a Helix cluster.
func HelixTree(address string, security Security, cluster string) Tree {
	_, chroot := SplitAddress(address)
	return Tree{Address: address, Security: security, Path: chroot + "/" + cluster}
}

// OffsetsTree returns the tree of a consumer group's offsets, checkpoints and events.
func OffsetsTree(address string, security Security, group string) Tree {
	_, chroot := SplitAddress(address)
	return Tree{Address: address, Security: security, Path: chroot + "/consumers/" + group}
}

// Link connects a route's two znode trees (Helix cluster and consumer group) by setting their Sibling fields. It does
// nothing unless both trees use the same ensemble and credentials.
func Link(a, b *Tree) {
	x := a.Security.Digest
	y := b.Security.Digest
	if x != nil && y != nil && *x == *y && SameEnsemble(b.Address, a.Address) {
		a.Sibling = b.Path
		b.Sibling = a.Path
	}
}

// Report is the result of checking or updating the ACLs of a tree of znodes.
type Report struct {
	Nodes int // how many nodes were visited
	// Open lists the insufficiently protected znodes in sorted order. Such a znode gives anonymous clients more
	// permissions than the configured ACL does.
	Open []string
	// Changed is the number of nodes whose ACL Secure replaced.
	Changed int
}

// Inspect checks that the credentials can write to the tree, and lists the znodes that give anonymous clients too many
// permissions. It changes nothing. It visits the znodes breadth-first and stops after limit znodes. The error matches
// ErrDenied if access to a znode is denied.
func (t Tree) Inspect(ctx context.Context, limit int) (Report, error) {
	w, err := t.newWalker(ctx)
	if err != nil {
		return Report{}, err
	}
	defer w.session.Close()
	if err = w.probe(ctx); err != nil {
		return w.report, err
	}
	err = w.walk(ctx, limit)
	return w.report, err
}

// Secure applies the configured ACL to every znode of the tree. It keeps ACL entries for other users. oldPassword is
// the user's previous password after a password change, and otherwise empty. An interrupted call can be repeated.
func (t Tree) Secure(ctx context.Context, oldPassword string) (Report, error) {
	if t.Security.Digest == nil {
		return Report{}, fmt.Errorf("%s is not set", t.Security.authKey())
	}
	traversal, err := t.newWalker(ctx)
	if err != nil {
		return Report{}, err
	}
	defer traversal.session.Close()

	traversal.update = true
	if oldPassword != "" {
		old := NewDigest(t.Security.Digest.username, oldPassword).credentials()
		err = traversal.session.do(ctx, "authenticate for", t.Path, true, func() error {
			return traversal.session.conn.AddAuth(schemeDigest, old)
		})
		if err != nil {
			return traversal.report, err
		}
	}
	err = traversal.walk(ctx, AllNodes)
	return traversal.report, err
}

// walker holds the state of one traversal of a tree of znodes.
type walker struct {
	Tree

	session *Session
	update  bool // replace the ACLs instead of only checking them

	mu     sync.Mutex
	report Report // guarded by mu
}

func (t Tree) newWalker(ctx context.Context) (*walker, error) {
	cfg := Config{Address: t.Address, Security: t.Security, AbsolutePaths: true, failFast: true}
	session, err := Connect(ctx, cfg, hclog.NewNullLogger())
	return &walker{Tree: t, session: session}, err
}

// ignoreDeleted drops the error for a znode that was deleted while the tree was being traversed.
func ignoreDeleted(err error) error {
	if errors.Is(err, ErrNotFound) {
		return nil
	}
	return err
}

// probe checks that the client may create a znode in the tree or, if the tree does not exist yet, in its closest
// ancestor. It sends a transaction that creates a znode and then requires that znode to have version 1. A new znode has
// version 0, so the transaction always fails and changes nothing. The error shows whether the creation was allowed.
func (w *walker) probe(ctx context.Context) error {
	for parent := w.Path; ; parent = path.Dir(parent) {
		node := path.Join(parent, "causeway-access-check")
		switch err := w.session.Multi(ctx, CreateOp(node, nil), CheckOp(node, 1)); {
		case err == nil, errors.Is(err, ErrBadVersion):
			return nil
		case !errors.Is(err, ErrNotFound) || parent == "/":
			return &OpError{Op: "check write access to", Path: parent, Err: errors.Unwrap(err)}
		}
	}
}

// walk traverses the tree, and processes each znode before it lists that znode's children. Once Secure has restricted a
// parent's ACL, an anonymous client can no longer add a child that the traversal would miss. If access to a znode is
// denied, walk still visits the other znodes and then returns the error.
func (w *walker) walk(ctx context.Context, limit int) error {
	var denied error
	for ancestor := path.Dir(w.Path); ancestor != "/"; ancestor = path.Dir(ancestor) {
		err := w.visitIfExclusive(ctx, ancestor)
		if err != nil && !errors.Is(err, ErrDenied) { // Skip an ancestor that denies access; an administrator manages it.
			return err
		}
	}

	for level := []string{w.Path}; len(level) > 0 && limit > 0; {
		level = level[:min(len(level), limit)]
		limit -= len(level)
		children := make([][]string, len(level))
		errs := make([]error, len(level))
		// One failed node must not stop the others.
		_ = w.session.Each(ctx, len(level), func(ctx context.Context, i int) error {
			children[i], errs[i] = w.visitAndList(ctx, level[i])
			return nil
		})

		for _, err := range errs {
			if err != nil && !errors.Is(err, ErrDenied) {
				return err
			}
			denied = cmp.Or(denied, err)
		}
		level = slices.Concat(children...)
	}
	slices.Sort(w.report.Open)
	return denied
}

// visitAndList processes a znode, and then returns its children.
func (w *walker) visitAndList(ctx context.Context, node string) ([]string, error) {
	if err := w.visit(ctx, node); err != nil {
		return nil, err
	}
	return w.children(ctx, node)
}

func (w *walker) visitIfExclusive(ctx context.Context, ancestor string) error {
	exclusive, err := w.exclusive(ctx, ancestor)
	if err != nil || !exclusive {
		return err
	}
	return w.visit(ctx, ancestor)
}

// children returns the full paths of a node's children.
func (w *walker) children(ctx context.Context, node string) ([]string, error) {
	names, err := w.session.Children(ctx, node, nil)
	for i, name := range names {
		names[i] = node + "/" + name
	}
	return names, ignoreDeleted(err)
}

// exclusive reports whether a znode contains nothing except this route's Helix cluster and consumer group.
func (w *walker) exclusive(ctx context.Context, node string) (bool, error) {
	if node == w.Path || node == w.Sibling {
		return true, nil
	}
	if !strings.HasPrefix(w.Path, node+"/") && !strings.HasPrefix(w.Sibling, node+"/") {
		return false, nil
	}
	children, err := w.children(ctx, node)
	for _, child := range children {
		if exclusive, err := w.exclusive(ctx, child); !exclusive {
			return false, err
		}
	}
	return err == nil, err
}

// visit reads the ACL of one znode, and replaces it if w.update is set.
func (w *walker) visit(ctx context.Context, node string) error {
	var acl []zk.ACL
	err := w.session.do(ctx, "read the ACL of", node, true, func() (err error) {
		acl, _, err = w.session.conn.GetACL(node)
		return err
	})
	if err != nil {
		return ignoreDeleted(err)
	}

	allowed := anonymousPermissions(w.Security.ACL())
	if len(node) < len(w.Path) {
		// Anonymous clients may read a znode above the route's tree. Such a znode holds no data, and administrators
		// often leave a chroot readable.
		allowed |= zk.PermRead
	}

	open := anonymousPermissions(acl)&^allowed != 0
	changed := false
	if w.update {
		next := w.secured(acl)
		changed = !slices.Equal(acl, next)
		if changed {
			err := w.session.do(ctx, "set the ACL of", node, true, func() error {
				_, err := w.session.conn.SetACL(node, next, AnyVersion)
				return err
			})
			if err != nil {
				return ignoreDeleted(err)
			}
		}
	}

	w.mu.Lock()
	defer w.mu.Unlock()
	w.report.Nodes++
	if open {
		w.report.Open = append(w.report.Open, node)
	}
	if changed {
		w.report.Changed++
	}
	return nil
}

// secured returns the new ACL for a znode: the configured ACL, plus the existing entries for other users. If anonymous
// clients were allowed to edit the existing ACL, none of its entries are kept, because an attacker may have added an
// entry.
func (w *walker) secured(acl []zk.ACL) []zk.ACL {
	next := w.Security.ACL()
	if anonymousPermissions(acl)&zk.PermAdmin != 0 {
		return next
	}
	for _, entry := range acl {
		own := entry.Scheme == schemeDigest && strings.HasPrefix(entry.ID, w.Security.Digest.username+":")
		if !own && entry.Scheme != schemeWorld {
			next = append(next, entry)
		}
	}
	return next
}

func anonymousPermissions(acl []zk.ACL) (permissions int32) {
	for _, entry := range acl {
		if entry.Scheme == schemeWorld {
			permissions |= entry.Perms
		}
	}
	return permissions
}

const (
	// auditLimit is the maximum number of znodes per tree that the startup ACL check reads. It limits the load on
	// ZooKeeper. A partial check is enough: if a tree was created without authentication, its top znodes are
	// unprotected too, and the check reads those first.
	auditLimit = 2000

	minAuditRetry = time.Second
	maxAuditRetry = time.Minute
)

// Audit logs warnings about nodes and connections that are unprotected although authentication is configured. It does
// nothing if no tree has credentials. It waits for ZooKeeper, and returns when it has inspected every tree once or when
// ctx is canceled.
func Audit(ctx context.Context, log hclog.Logger, trees ...Tree) {
	if !slices.ContainsFunc(trees, func(t Tree) bool { return t.Security.Digest != nil }) {
		return
	}
	for _, t := range trees {
		t.audit(ctx, log.With("zookeeper", t.Address, "path", t.Path))
	}
}

func (t Tree) audit(ctx context.Context, log hclog.Logger) {
	if t.Security.Digest == nil {
		log.Warn("ZooKeeper authentication is not configured for this ensemble; any client can change its nodes",
			"key", t.Security.authKey())
		return
	}
	if t.Security.TLS == nil {
		log.Warn("the ZooKeeper password is sent in clear text because TLS is not configured", "key", t.Security.tlsKey())
	}

	retry := backoff.New(minAuditRetry, maxAuditRetry)
	for {
		report, err := t.Inspect(ctx, auditLimit)
		if len(report.Open) > 0 {
			log.Warn("existing ZooKeeper nodes are open to anonymous clients; run `causeway zookeeper secure` to close them",
				"open", len(report.Open), "inspected", report.Nodes, "example", report.Open[0])
		}
		if AccessDenied(err) {
			log.Error("ZooKeeper denied access; check the credentials and ACLs", "error", err)
			return
		}
		// The process's own sessions log connection errors.
		if err == nil || len(report.Open) > 0 || retry.Wait(ctx) != nil {
			return
		}
	}
}
