package helix

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
)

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
		in.Host, in.Port = name[:at], name[at+1:]
	}
	return in
}

func (in Instance) record() *Record {
	r := NewRecord(in.Name)
	r.Simple[keyHost], r.Simple[keyPort], r.Simple[keyEnabled] = in.Host, in.Port, configFalse
	if in.Enabled {
		r.Simple[keyEnabled] = configTrue
	}
	if len(in.Tags) > 0 {
		r.List[keyTagList] = slices.Clone(in.Tags)
	}
	for resource, partitions := range in.Disabled {
		disable(r, resource, partitions, true)
	}
	return r
}

func parseInstance(name string, r *Record) Instance {
	in := Instance{
		Name: name, Host: r.Simple[keyHost], Port: r.Simple[keyPort], Enabled: enabled(r), Tags: r.List[keyTagList],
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

// disable adds partitions to a resource's list of disabled partitions, or removes them if off is false. Like Java
// Helix, it keeps the resource's entry when the list becomes empty.
func disable(r *Record, resource string, partitions []string, off bool) {
	if r.Map[keyDisabledPartition] == nil {
		r.Map[keyDisabledPartition] = map[string]string{}
	}
	set := map[string]bool{}
	for _, p := range splitList(r.Map[keyDisabledPartition][resource]) {
		set[p] = true
	}
	for _, p := range partitions {
		if delete(set, p); off {
			set[p] = true
		}
	}
	r.Map[keyDisabledPartition][resource] = strings.Join(slices.Sorted(maps.Keys(set)), ",")
}

// AddInstance creates the config and the directories of an instance. It returns ErrExists if the instance already has a
// config, and a *MissingError if the cluster is not set up.
func (a *Admin) AddInstance(ctx context.Context, in Instance) error {
	if err := checkName("instance", in.Name); err != nil {
		return err
	}
	if err := a.CheckCluster(ctx); err != nil {
		return err
	}
	data, err := in.record().Encode()
	if err != nil {
		return err
	}
	if err := a.create(ctx, a.cluster.configParticipant(in.Name), data); err != nil {
		return fmt.Errorf("add instance %s: %w", in.Name, err)
	}
	for _, dir := range a.cluster.instanceDirs(in.Name) {
		if err := a.create(ctx, dir, nil); err != nil && !errors.Is(err, ErrExists) {
			return fmt.Errorf("add instance %s: %w", in.Name, err)
		}
	}
	return nil
}

// DropInstance deletes the config and the directories of an instance. It returns ErrRejected if the instance is live.
func (a *Admin) DropInstance(ctx context.Context, name string) error {
	if err := checkName("instance", name); err != nil {
		return err
	}
	live, _, err := a.session.Exists(ctx, a.cluster.liveInstance(name), nil)
	if err != nil {
		return err
	}
	if live {
		return fmt.Errorf("drop instance %s: %w: the instance is live; stop it first", name, ErrRejected)
	}
	if err := a.remove(ctx, a.cluster.configParticipant(name)); err != nil {
		return err
	}
	return a.session.DeleteTree(ctx, a.cluster.instance(name))
}

// Instances returns the sorted names of the instances that have a config.
func (a *Admin) Instances(ctx context.Context) ([]string, error) {
	return a.session.Children(ctx, a.cluster.configParticipants(), nil)
}

// Instance reads the config of an instance. It returns ErrNotFound if the config does not exist.
func (a *Admin) Instance(ctx context.Context, name string) (Instance, error) {
	r, err := a.Config(ctx, ParticipantScope(name))
	if err != nil {
		return Instance{}, err
	}
	return parseInstance(name, r), nil
}

// EnableInstance enables or disables an instance. A disabled instance cannot have ONLINE partitions. It returns
// ErrNotFound for an unknown instance, as do EnablePartitions, AddTag and RemoveTag.
func (a *Admin) EnableInstance(ctx context.Context, name string, on bool) error {
	return a.changeInstance(ctx, name, func(r *Record) { setEnabled(r, on) })
}

// EnablePartitions enables or disables partitions of a resource on one instance.
func (a *Admin) EnablePartitions(ctx context.Context, name, resource string, partitions []string, on bool) error {
	return a.changeInstance(ctx, name, func(r *Record) { disable(r, resource, partitions, !on) })
}

// AddTag adds a tag to an instance. It does nothing if the instance already has the tag.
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
	return a.update(ctx, updateTarget{path: a.cluster.configParticipant(name), id: name, mustExist: true}, func(r *Record) error {
		change(r)
		return nil
	})
}

func setEnabled(r *Record, on bool) {
	if r.Simple[keyEnabled] = configFalse; on {
		r.Simple[keyEnabled] = configTrue
	}
}
