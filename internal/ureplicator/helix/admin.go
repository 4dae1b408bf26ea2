package helix

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/causeway-mirror/causeway/internal/ureplicator/zkconn"
)

// Admin changes the configuration of a Helix cluster. Every write is a compare-and-set or a transaction. If a response
// is lost, a method reads the znodes to find out whether the write was applied. It returns ErrLost only if the outcome
// is still unknown.
type Admin struct {
	session *Session
	cluster Cluster
	guard   *Guard
}

// Guard is the version check that fences the writes of the leading controller: a write succeeds only if the znode at
// Path still has this Version. Every election changes the version, so a former leader cannot write even if it has not
// noticed the election.
type Guard struct {
	Path    string
	Version int32
}

// NewAdmin returns an Admin that uses session s.
func NewAdmin(s *Session, cluster Cluster) *Admin { return &Admin{session: s, cluster: cluster} }

// Guarded returns an Admin whose writes fail with ErrDeposed once the znode at g.Path no longer has g.Version.
func (a *Admin) Guarded(g Guard) *Admin {
	return &Admin{session: a.session, cluster: a.cluster, guard: &g}
}

// transact runs the operations in one transaction, together with the version check that fences a former leader.
// MultiError.Index is an index into ops; it does not count the version check.
func (a *Admin) transact(ctx context.Context, ops ...Op) error {
	if a.guard == nil {
		return a.session.Multi(ctx, ops...)
	}
	err := a.session.Multi(ctx, append([]Op{zkconn.CheckOp(a.guard.Path, a.guard.Version)}, ops...)...)
	var failed *MultiError
	if !errors.As(err, &failed) {
		return err
	}
	if failed.Index == 0 {
		return fmt.Errorf("%w: %w", ErrDeposed, err)
	}
	failed.Index--
	return err
}

// create creates a persistent znode and its missing ancestors. If a response is lost and the retry finds a znode with
// the same data, create assumes that its first attempt succeeded. In all other cases, create returns ErrExists if the
// znode exists.
func (a *Admin) create(ctx context.Context, path string, data []byte) error {
	for lost := false; ; {
		err := a.transact(ctx, zkconn.CreateOp(path, data))
		switch {
		case errors.Is(err, ErrDeposed):
			return err
		case errors.Is(err, ErrLost):
			lost = true
		case errors.Is(err, ErrNotFound):
			if err := a.session.CreateParents(ctx, path); err != nil {
				return err
			}
		case errors.Is(err, ErrExists) && lost:
			if now, _, err := a.session.Get(ctx, path, nil); err == nil && slices.Equal(now, data) {
				return nil
			}
			return err
		default:
			return err
		}
	}
}

// update works like Session.Update, but adds the version check that fences a former leader.
func (a *Admin) update(ctx context.Context, u updateTarget, change func(*Record) error) error {
	return a.session.update(ctx, u, a.transact, change)
}

// CreateCluster creates the missing znodes and the state model of a cluster, and sets the given keys in the cluster
// config (such as allowParticipantAutoJoin). It is idempotent.
func (a *Admin) CreateCluster(ctx context.Context, config map[string]string) error {
	if err := checkName("cluster", string(a.cluster)); err != nil {
		return err
	}
	empty, err := NewRecord(string(a.cluster)).Encode()
	if err != nil {
		return err
	}
	history := NewRecord(keyHistory)
	history.List[string(a.cluster)] = []string{}
	historyData, err := history.Encode()
	if err != nil {
		return err
	}
	nodes := append([]string{a.cluster.Root()}, a.cluster.required()...)
	for _, path := range nodes {
		data := map[string][]byte{a.cluster.configCluster(): empty, a.cluster.controllerHistory(): historyData}[path]
		err := a.create(ctx, path, data)
		if path == a.cluster.Root() { // For the other znodes, ErrDenied means that the credentials are wrong.
			err = a.session.ExistsIfDenied(ctx, path, err)
		}
		if err != nil && !errors.Is(err, ErrExists) {
			return fmt.Errorf("create cluster %s: %w", a.cluster, err)
		}
	}
	if err := a.addStateModel(ctx); err != nil {
		return err
	}
	if len(config) == 0 {
		return nil
	}
	return a.SetConfig(ctx, config)
}

// CheckCluster returns a *MissingError if any znode that Helix requires for the cluster does not exist.
func (a *Admin) CheckCluster(ctx context.Context) error {
	return a.session.checkSetUp(ctx, "cluster "+string(a.cluster), a.cluster.required())
}

// checkSetUp returns a *MissingError that lists the paths that do not exist, or nil if all exist.
func (s *Session) checkSetUp(ctx context.Context, subject string, paths []string) error {
	exists := make([]bool, len(paths))
	err := s.Each(ctx, len(paths), func(ctx context.Context, i int) (err error) {
		exists[i], _, err = s.Exists(ctx, paths[i], nil)
		return err
	})
	if err != nil {
		return err
	}
	missing := &MissingError{Subject: subject}
	for i, path := range paths {
		if !exists[i] {
			missing.Paths = append(missing.Paths, path)
		}
	}
	if missing.Paths == nil {
		return nil
	}
	missing.AllMissing = len(missing.Paths) == len(paths)
	if s.Chroot() != "" {
		found, _, err := s.Exists(ctx, "/", nil)
		if err != nil {
			return err
		}
		if !found {
			missing.Root = s.Chroot()
		}
	}
	return missing
}

// addStateModel creates the OnlineOffline state model definition if it does not exist.
func (a *Admin) addStateModel(ctx context.Context) error {
	data, err := stateModelRecord().Encode()
	if err != nil {
		return err
	}
	if err := a.create(ctx, a.cluster.stateModel(OnlineOffline), data); err != nil && !errors.Is(err, ErrExists) {
		return err
	}
	return nil
}

// remove deletes znodes, including any children (Helix itself never creates children under these znodes). It uses one
// transaction unless there are too many znodes. A znode that does not exist is not an error.
func (a *Admin) remove(ctx context.Context, paths ...string) error {
	for {
		ops, err := a.session.DeleteTreeOps(ctx, paths...)
		if err != nil {
			return err
		}
		for _, chunk := range zkconn.Chunks(ops, zkconn.DeletesPerTransaction) {
			if err = a.transact(ctx, chunk...); err != nil {
				break
			}
		}
		switch {
		case errors.Is(err, ErrDeposed):
			return err
		case errors.Is(err, ErrNotEmpty), errors.Is(err, ErrNotFound), errors.Is(err, ErrLost): // list the znodes again and retry
		default:
			return err
		}
	}
}

// SetConfig sets the given simple fields of the cluster config, and keeps all other fields.
func (a *Admin) SetConfig(ctx context.Context, set map[string]string) error {
	return a.update(ctx, updateTarget{path: a.cluster.configCluster(), id: string(a.cluster)}, func(r *Record) error {
		maps.Copy(r.Simple, set)
		return nil
	})
}

// SetMarker creates or deletes an empty znode whose existence is a setting. It is idempotent.
func (a *Admin) SetMarker(ctx context.Context, path string, on bool) error {
	if !on {
		return a.remove(ctx, path)
	}
	if err := a.create(ctx, path, nil); !errors.Is(err, ErrExists) {
		return err
	}
	return nil
}
