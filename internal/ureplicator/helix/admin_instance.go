package helix

import (
	"context"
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

// newInstanceRecord returns the config of newInstance as a record.
func newInstanceRecord(name string) *Record {
	in, r := newInstance(name), NewRecord(name)
	r.Simple[keyHost], r.Simple[keyPort], r.Simple[keyEnabled] = in.Host, in.Port, configTrue
	return r
}

// ParseInstance converts the config record of an instance.
func ParseInstance(name string, r *Record) Instance {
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
	return a.update(ctx, updateTarget{path: a.cluster.configParticipant(name), id: name, mustExist: true}, func(r *Record) error {
		change(r)
		return nil
	})
}
