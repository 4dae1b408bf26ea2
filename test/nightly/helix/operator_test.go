package helix_test

import (
	"context"
	"maps"
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/causeway-mirror/causeway/internal/ureplicator/helix"
)

// operator adds the admin operations that the tests need and Causeway does not. They use Causeway's session and record
// encoding, so the tests still show that Java reads what those write.
type operator struct {
	*helix.Admin

	session *helix.Session
	root    string
}

func (o *operator) edit(ctx context.Context, node string, change func(*helix.Record)) error {
	return o.session.Update(ctx, o.root+node, path.Base(node), func(r *helix.Record) error { change(r); return nil })
}

func (o *operator) AddInstance(ctx context.Context, in helix.Instance) error {
	for _, dir := range []string{"MESSAGES", "CURRENTSTATES", "ERRORS", "STATUSUPDATES", "HISTORY", "TASKCURRENTSTATES", "CUSTOMIZEDSTATES"} {
		if err := o.SetFlag(ctx, o.root+"/INSTANCES/"+in.Name+"/"+dir, true); err != nil {
			return err
		}
	}
	return o.edit(ctx, "/CONFIGS/PARTICIPANT/"+in.Name, func(r *helix.Record) {
		r.Simple["HELIX_HOST"], r.Simple["HELIX_PORT"], r.Simple["HELIX_ENABLED"] = in.Host, in.Port, strconv.FormatBool(in.Enabled)
	})
}

func (o *operator) Instance(ctx context.Context, name string) (helix.Instance, error) {
	r, _, err := o.session.GetRecord(ctx, o.root+"/CONFIGS/PARTICIPANT/"+name, nil)
	if err != nil {
		return helix.Instance{}, err
	}
	return helix.ParseInstance(name, r), nil
}

func (o *operator) live(ctx context.Context, name string) bool {
	found, _, _ := o.session.Exists(ctx, o.root+"/LIVEINSTANCES/"+name, nil)
	return found
}

func (o *operator) DropInstance(ctx context.Context, name string) error {
	if o.live(ctx, name) {
		return helix.ErrRejected
	}
	return o.session.DeleteTree(ctx, o.root+"/CONFIGS/PARTICIPANT/"+name)
}

func (o *operator) DropCluster(ctx context.Context) error { return o.session.DeleteTree(ctx, o.root) }

func (o *operator) EnableCluster(ctx context.Context, on bool) error {
	if on {
		return o.session.DeleteTree(ctx, o.root+"/CONTROLLER/PAUSE")
	}
	return o.edit(ctx, "/CONTROLLER/PAUSE", func(*helix.Record) {})
}

func (o *operator) EnableInstance(ctx context.Context, name string, on bool) error {
	return o.edit(ctx, "/CONFIGS/PARTICIPANT/"+name, func(r *helix.Record) { r.Simple["HELIX_ENABLED"] = strconv.FormatBool(on) })
}

func (o *operator) EnableResource(ctx context.Context, resource string, on bool) error {
	return o.edit(ctx, "/IDEALSTATES/"+resource, func(r *helix.Record) { r.Simple["HELIX_ENABLED"] = strconv.FormatBool(on) })
}

func (o *operator) EnablePartitions(ctx context.Context, name, resource string, partitions []string, on bool) error {
	const key = "HELIX_DISABLED_PARTITION"
	return o.edit(ctx, "/CONFIGS/PARTICIPANT/"+name, func(r *helix.Record) {
		disabled := slices.DeleteFunc(helix.ParseInstance(name, r).Disabled[resource], func(p string) bool { return slices.Contains(partitions, p) })
		if !on {
			disabled = append(disabled, partitions...)
		}
		slices.Sort(disabled)
		if r.Map[key] == nil {
			r.Map[key] = map[string]string{}
		}
		r.Map[key][resource] = strings.Join(disabled, ",")
	})
}

func (o *operator) UpdateIdealState(ctx context.Context, resource string, change func(*helix.IdealState) error) error {
	is, err := o.IdealState(ctx, resource)
	if err == nil {
		err = change(is)
	}
	if err != nil {
		return err
	}
	return o.SetIdealState(ctx, is)
}

func (o *operator) Resources(ctx context.Context) ([]string, error) {
	return o.session.Children(ctx, o.root+"/IDEALSTATES", nil)
}

// spectator reads the external views with Causeway's session and record decoding.
type spectator struct {
	ctx      context.Context //nolint:containedctx // the context of the test
	operator *operator
}

// Serving returns the live instances on which a partition is ONLINE.
func (s spectator) Serving(resource, partition string) []helix.Instance {
	o := s.operator
	view, _, err := o.session.GetRecord(s.ctx, o.root+"/EXTERNALVIEW/"+resource, nil)
	if err != nil {
		return nil
	}
	var all []helix.Instance
	for _, name := range slices.Sorted(maps.Keys(view.Map[partition])) {
		if in, err := o.Instance(s.ctx, name); err == nil && view.Map[partition][name] == string(helix.Online) && o.live(s.ctx, name) {
			all = append(all, in)
		}
	}
	return all
}

// Resources returns the resources that have an external view.
func (s spectator) Resources() []string {
	names, _ := s.operator.session.Children(s.ctx, s.operator.root+"/EXTERNALVIEW", nil)
	return names
}
