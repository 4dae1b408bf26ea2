package helix

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"time"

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
	failed, ok := errors.AsType[*MultiError](err)
	if !ok {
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
	lost := false
	for {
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

// ensure creates a znode with a record, or without data if r is nil. It leaves an existing znode unchanged.
func (a *Admin) ensure(ctx context.Context, path string, r *Record) (err error) {
	var data []byte
	if r != nil {
		if data, err = r.Encode(); err != nil {
			return err
		}
	}
	if err = a.create(ctx, path, data); errors.Is(err, ErrExists) {
		return nil
	}
	return err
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
	history := NewRecord(keyHistory)
	history.List[string(a.cluster)] = []string{}
	records := map[string]*Record{
		a.cluster.configCluster():     NewRecord(string(a.cluster)),
		a.cluster.controllerHistory(): history,
	}
	for _, path := range append([]string{a.cluster.Root()}, a.cluster.required()...) {
		err := a.ensure(ctx, path, records[path])
		if path == a.cluster.Root() { // For the other znodes, ErrDenied means that the credentials are wrong.
			err = a.session.ExistsIfDenied(ctx, path, err)
		}
		if err != nil && !errors.Is(err, ErrExists) {
			return fmt.Errorf("create cluster %s: %w", a.cluster, err)
		}
	}
	if err := a.ensure(ctx, a.cluster.stateModel(OnlineOffline), stateModelRecord()); err != nil || len(config) == 0 {
		return err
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
		case errors.Is(err, ErrNotEmpty), errors.Is(err, ErrNotFound), errors.Is(err, ErrLost):
			// List the znodes again and retry.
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

// SetFlag creates or deletes an empty znode whose existence is a setting. It is idempotent.
func (a *Admin) SetFlag(ctx context.Context, path string, on bool) error {
	if !on {
		return a.remove(ctx, path)
	}
	return a.ensure(ctx, path, nil)
}

// Instance is the config of a Helix instance.
type Instance struct {
	Name    string // by convention <host>_<port>
	Host    string
	Port    string
	Enabled bool
	Tags    []string
	// Disabled maps a resource to the partitions that must stay OFFLINE on this instance.
	Disabled map[string][]string
}

// newInstance returns the instance config that a participant registers when it joins. The host and the port are parsed
// from the instance name if possible. The port is never empty, because uReplicator's Java processes fail on an empty
// port.
func newInstance(name string) Instance {
	in := Instance{Name: name, Host: name, Port: "0", Enabled: true}
	if at := strings.LastIndexByte(name, '_'); at > 0 && at < len(name)-1 {
		in.Host = name[:at]
		in.Port = name[at+1:]
	}
	return in
}

// newInstanceRecord returns the config of newInstance as a record.
func newInstanceRecord(name string) *Record {
	in := newInstance(name)
	r := NewRecord(name)
	r.Simple[keyHost] = in.Host
	r.Simple[keyPort] = in.Port
	r.Simple[keyEnabled] = configTrue
	return r
}

// ParseInstance converts the config record of an instance.
func ParseInstance(name string, r *Record) Instance {
	in := Instance{
		Name:     name,
		Host:     r.Simple[keyHost],
		Port:     r.Simple[keyPort],
		Enabled:  enabled(r),
		Tags:     r.List[keyTagList],
		Disabled: map[string][]string{},
	}
	for resource, partitions := range r.Map[keyDisabledPartition] {
		if list := splitList(partitions); len(list) > 0 {
			in.Disabled[resource] = list
		}
	}
	return in
}

func splitList(text string) []string {
	return strings.FieldsFunc(text, func(r rune) bool { return r == ',' || r == ' ' })
}

// AddTag adds a tag to an instance. It does nothing if the instance already has the tag. It returns
// ErrNotFound for an unknown instance, as does RemoveTag.
func (a *Admin) AddTag(ctx context.Context, name, tag string) error {
	return a.changeInstance(ctx, name, func(r *Record) {
		if !slices.Contains(r.List[keyTagList], tag) {
			r.List[keyTagList] = append(r.List[keyTagList], tag)
		}
	})
}

// RemoveTag removes a tag from an instance. It does nothing if the instance does not have the tag.
func (a *Admin) RemoveTag(ctx context.Context, name, tag string) error {
	return a.changeInstance(ctx, name, func(r *Record) {
		r.List[keyTagList] = slices.DeleteFunc(r.List[keyTagList], func(t string) bool { return t == tag })
	})
}

func (a *Admin) changeInstance(ctx context.Context, name string, change func(*Record)) error {
	if err := checkName("instance", name); err != nil {
		return err
	}
	return a.update(ctx, updateTarget{
		path:      a.cluster.configParticipant(name),
		id:        name,
		mustExist: true,
	}, func(r *Record) error {
		change(r)
		return nil
	})
}

// AddResource creates a resource with the given ideal state and an empty config. It returns ErrExists if the resource
// already has an ideal state, and ErrNotFound if its state model is not defined.
func (a *Admin) AddResource(ctx context.Context, is *IdealState) error {
	resource := is.Resource()
	if err := checkName("resource", resource); err != nil {
		return err
	}
	if _, _, err := a.session.Get(ctx, a.cluster.stateModel(is.Record.Simple[keyStateModelRef]), nil); err != nil {
		return fmt.Errorf("add resource %s: %w", resource, err)
	}

	data, err := is.Record.Encode()
	if err != nil {
		return err
	}
	if err := a.ensure(ctx, a.cluster.configResource(resource), NewRecord(resource)); err != nil {
		return fmt.Errorf("add resource %s: %w", resource, err)
	}
	if err := a.create(ctx, a.cluster.idealState(resource), data); err != nil {
		return fmt.Errorf("add resource %s: %w", resource, err)
	}
	return nil
}

// IdealState reads the ideal state of a resource. It returns ErrNotFound if the znode does not exist, and ErrMalformed
// or ErrEmpty if the znode does not contain a record.
func (a *Admin) IdealState(ctx context.Context, resource string) (*IdealState, error) {
	record, stat, err := a.session.GetRecord(ctx, a.cluster.idealState(resource), nil)
	if err != nil {
		return nil, err
	}
	record.ID = resource // Helix identifies a resource by the znode name
	return &IdealState{Record: record, Version: stat.Version}, nil
}

// SetIdealState replaces a previously read ideal state with a compare-and-set on is.Version, and updates is.Version on
// success. It returns ErrBadVersion if another client changed the ideal state, and ErrNotFound if it was deleted. If
// the response is lost, it reads the znode to find out whether the write was applied.
func (a *Admin) SetIdealState(ctx context.Context, is *IdealState) error {
	data, err := is.Record.Encode()
	if err != nil {
		return err
	}
	path := a.cluster.idealState(is.Resource())
	err = a.transact(ctx, zkconn.SetOp(path, data, is.Version))
	if errors.Is(err, ErrLost) {
		now, stat, readErr := a.session.Get(ctx, path, nil)
		if readErr != nil {
			return readErr
		}
		switch {
		case stat.Version == is.Version+1 && slices.Equal(now, data):
			err = nil
		case stat.Version != is.Version:
			return &OpError{Op: "set", Path: path, Err: ErrBadVersion}
		}
	}
	if err != nil {
		return err
	}
	is.Version++
	return nil
}

// DropResource deletes the ideal state and the config of a resource. The controller then drops its partitions. A
// resource that does not exist is not an error.
func (a *Admin) DropResource(ctx context.Context, resource string) error {
	if err := checkName("resource", resource); err != nil {
		return err
	}
	return a.remove(ctx, a.cluster.idealState(resource), a.cluster.configResource(resource))
}

// ResourcesInUse returns the resources that have an ideal state, and those for which a live instance has a current state.
func (a *Admin) ResourcesInUse(ctx context.Context) (assigned, running map[string]bool, err error) {
	assigned = map[string]bool{}
	running = map[string]bool{}
	add := func(to map[string]bool, dir string) error {
		names, err := a.session.ChildrenIfExists(ctx, dir)
		for _, name := range names {
			to[name] = true
		}
		return err
	}
	if err = add(assigned, a.cluster.idealStates()); err != nil {
		return nil, nil, err
	}

	live, err := a.session.ChildrenIfExists(ctx, a.cluster.liveInstances())
	if err != nil {
		return nil, nil, err
	}
	for _, instance := range live {
		sessions, err := a.session.ChildrenIfExists(ctx, a.cluster.currentStates(instance))
		if err != nil {
			return nil, nil, err
		}
		for _, session := range sessions {
			if err = add(running, a.cluster.sessionStates(instance, session)); err != nil {
				return nil, nil, err
			}
		}
	}
	return assigned, running, nil
}

// RunningLeader stands for the leader in the result of Admin.Running.
const RunningLeader = "the leading controller"

// Running returns the names of the live instances, and RunningLeader if there is a leader.
func (a *Admin) Running(ctx context.Context) ([]string, error) {
	live, err := a.session.ChildrenIfExists(ctx, a.cluster.liveInstances())
	if err != nil {
		return nil, err
	}
	_, _, err = a.session.GetRecord(ctx, a.cluster.leader(), nil)
	if errors.Is(err, ErrNotFound) {
		return live, nil
	}
	return append(live, RunningLeader), err
}

// CurrentStates returns the state that a live instance reports for each partition of a resource. It returns ErrNotFound
// if the instance is not live.
func (a *Admin) CurrentStates(ctx context.Context, instance, resource string) (map[string]State, error) {
	session, err := a.liveSession(ctx, instance)
	if err != nil {
		return nil, err
	}
	record, _, err := a.session.GetRecord(ctx, a.cluster.currentState(instance, session, resource), nil)
	if errors.Is(err, ErrNotFound) {
		return map[string]State{}, nil
	}
	if err != nil {
		return nil, err
	}
	return partitionStates(record), nil
}

func partitionStates(r *Record) map[string]State {
	states := make(map[string]State, len(r.Map))
	for partition, fields := range r.Map {
		if state := fields[keyCurrentState]; state != "" {
			states[partition] = State(state)
		}
	}
	return states
}

// liveSession returns the session ID of a live instance. Like newer Helix controllers, it uses the ephemeral owner of
// the live instance znode.
func (a *Admin) liveSession(ctx context.Context, instance string) (string, error) {
	_, stat, err := a.session.Get(ctx, a.cluster.liveInstance(instance), nil)
	return stat.Owner, err
}

// ResetPartitions sends ERROR→OFFLINE transitions to an instance. The controller then moves the partitions from OFFLINE
// to their ideal state.
//
// Every partition must be in the ideal state, be in ERROR on the instance, and have no pending message. Otherwise
// ResetPartitions sends nothing and returns ErrRejected. It returns ErrNotFound if the instance is not live or the
// resource does not exist.
func (a *Admin) ResetPartitions(ctx context.Context, instance, resource string, partitions ...string) error {
	reject := func(partition, reason string) error {
		return fmt.Errorf("reset partition %s of %s on %s: %w: %s", partition, resource, instance, ErrRejected, reason)
	}
	session, err := a.liveSession(ctx, instance)
	if err != nil {
		return fmt.Errorf("reset %s on %s: %w", resource, instance, err)
	}

	is, err := a.IdealState(ctx, resource)
	if err != nil {
		return fmt.Errorf("reset %s on %s: %w", resource, instance, err)
	}
	states, err := a.CurrentStates(ctx, instance, resource)
	if err != nil {
		return err
	}

	pending, err := a.pending(ctx, instance, resource)
	if err != nil {
		return err
	}
	host, err := os.Hostname()
	if err != nil {
		host = "causeway"
	}

	var ops []Op
	for _, partitionName := range partitions {
		switch {
		case is.Record.Map[partitionName] == nil:
			return reject(partitionName, "the partition is not listed in the Helix ideal state")
		case states[partitionName] != Error:
			return reject(partitionName, "the partition is not in state ERROR")
		case pending[partitionName]:
			return reject(partitionName, "a state transition message is pending")
		}

		m := newTransition(Message{
			Source:        host + "-ADMIN",
			Target:        instance,
			TargetSession: session,
			Resource:      resource,
			From:          Error,
			To:            Offline,
			Created:       time.Now(),
		}, partitionName)

		data, err := m.record().Encode()
		if err != nil {
			return err
		}
		ops = append(ops, zkconn.CreateOp(a.cluster.message(instance, m.ID), data))
	}

	for _, chunk := range zkconn.Chunks(ops, zkconn.DeletesPerTransaction) {
		if err := a.transact(ctx, chunk...); err != nil {
			return fmt.Errorf("reset %s on %s: %w", resource, instance, err)
		}
	}
	return nil
}

// pending returns the partitions of a resource that have a transition message in the instance's queue.
func (a *Admin) pending(ctx context.Context, instance, resource string) (map[string]bool, error) {
	names, err := a.session.Children(ctx, a.cluster.messages(instance), nil)
	if err != nil {
		return nil, err
	}
	found := make([]*Message, len(names))
	err = a.session.Each(ctx, len(names), func(ctx context.Context, i int) error {
		record, _, err := a.session.GetRecord(ctx, a.cluster.message(instance, names[i]), nil)
		if err == nil {
			found[i] = parseMessage(names[i], record)
		}
		if errors.Is(err, ErrNotFound) || errors.Is(err, ErrMalformed) || errors.Is(err, ErrEmpty) {
			return nil
		}
		return err
	})

	pending := map[string]bool{}
	for _, m := range found {
		if m != nil && m.Type == msgTransition && m.Resource == resource {
			for _, p := range m.Partitions {
				pending[p] = true
			}
		}
	}
	return pending, err
}

// UpdateProperty updates a record in the Helix property store. It works like Session.Update, but adds the version check
// that fences a former leader. The record ID is the name of the znode.
func (a *Admin) UpdateProperty(ctx context.Context, change func(*Record) error, parts ...string) error {
	at := a.cluster.Property(parts...)
	if err := a.update(ctx, updateTarget{path: at, id: parts[len(parts)-1]}, change); err != nil {
		return fmt.Errorf("update property %s: %w", at, err)
	}
	return nil
}

// RemoveProperty deletes a znode of the Helix property store and its descendants. The deletion includes the version
// check that fences a former leader. A znode that does not exist is not an error.
func (a *Admin) RemoveProperty(ctx context.Context, parts ...string) error {
	at := a.cluster.Property(parts...)
	if err := a.remove(ctx, at); err != nil {
		return fmt.Errorf("remove property %s: %w", at, err)
	}
	return nil
}
