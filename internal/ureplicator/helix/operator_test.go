package helix

import (
	"context"
	"strconv"
	"strings"
)

// The methods in this file write what an operator writes with Helix's own tools. Causeway only reads these settings.

func (a *Admin) addInstance(ctx context.Context, name string) error {
	data, err := newInstanceRecord(name).Encode()
	if err == nil {
		err = a.create(ctx, a.cluster.configParticipant(name), data)
	}
	for _, dir := range a.cluster.instanceDirs(name) {
		if err == nil {
			err = a.SetFlag(ctx, dir, true)
		}
	}
	return err
}

func (a *Admin) enableCluster(ctx context.Context, on bool) error {
	if on {
		return a.remove(ctx, a.cluster.pause())
	}
	return a.update(ctx, updateTarget{path: a.cluster.pause(), id: "pause"}, func(*Record) error { return nil })
}

func (a *Admin) enableInstance(ctx context.Context, name string, on bool) error {
	return a.changeInstance(ctx, name, func(r *Record) { r.Simple[keyEnabled] = strconv.FormatBool(on) })
}

// disablePartitions replaces the list of a resource's disabled partitions on one instance.
func (a *Admin) disablePartitions(ctx context.Context, name, resource string, partitions ...string) error {
	return a.changeInstance(ctx, name, func(r *Record) {
		r.Map[keyDisabledPartition] = map[string]string{resource: strings.Join(partitions, ",")}
	})
}

func (a *Admin) enableResource(ctx context.Context, resource string, on bool) error {
	return a.updateIdealState(ctx, resource, func(is *IdealState) error {
		is.Record.Simple[keyEnabled] = strconv.FormatBool(on)
		return nil
	})
}

func (a *Admin) updateIdealState(ctx context.Context, resource string, change func(*IdealState) error) error {
	return a.update(ctx, updateTarget{path: a.cluster.idealState(resource), id: resource, mustExist: true}, func(r *Record) error {
		return change(&IdealState{Record: r})
	})
}

func (a *Admin) record(ctx context.Context, path string) (*Record, error) {
	r, _, err := a.session.GetRecord(ctx, path, nil)
	return r, err
}

func (s *IdealState) clone() *IdealState {
	return &IdealState{Record: s.Record.Clone(), Version: s.Version}
}
