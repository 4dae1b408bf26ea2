package migrate

import (
	"context"
	"errors"
	"fmt"
	"os"
	"reflect"
	"slices"

	"github.com/hashicorp/go-hclog"

	"github.com/causeway-mirror/causeway/internal/config"
	"github.com/causeway-mirror/causeway/internal/control"
	"github.com/causeway-mirror/causeway/internal/coordination"
	"github.com/causeway-mirror/causeway/internal/spill/queue"
)

// ErrNoState means that the old side has never mirrored anything, which suggests a wrong configuration.
var ErrNoState = errors.New("no mirror has stored its state there; check the coordination and offsets sections of --from " +
	"(if the mirror ran with --state, set offsets.dir to that directory)")

// ErrSpilled means that the spill directory of the old side holds records, which the source may already have deleted.
var ErrSpilled = errors.New("spilled records are not migrated; run the old mirror until it has caught up, then stop it and try again")

// Result describes a finished migration. The counts include the entries that an earlier attempt has copied.
type Result struct {
	From        string `json:"from"`
	To          string `json:"to"`
	Routes      int    `json:"routes"`
	Checkpoints int    `json:"checkpoints"`
	Settings    int    `json:"topic_settings"`
	Commands    int    `json:"pending_commands"`
}

// Run copies the state of all routes between the backends of two validated configurations. Its errors include ErrRunning, ErrNoState,
// ErrSpilled, ErrDifferentState and *coordination.RouteMismatchError.
func Run(ctx context.Context, from, to *config.File, log hclog.Logger) (result Result, err error) {
	result = Result{From: location(from), To: location(to)}
	if result.From == result.To {
		return result, errors.New("--from and --to both store their checkpoints in " + result.From)
	}
	if err = requireStore(ctx, from, log); err != nil {
		return result, fmt.Errorf("%s: %w", result.From, err)
	}
	old, err := connect(ctx, from, log)
	if err != nil {
		return result, err
	}
	defer func() { err = errors.Join(err, old.close()) }()
	pairs, err := old.pairRoutes(ctx, to)
	if err != nil {
		return result, err
	}
	m := &migration{old: old, to: to, result: &result}
	defer func() { err = errors.Join(err, m.close()) }()
	err = m.run(ctx, pairs)
	return result, err
}

// pair holds the configuration of one route on both backends.
type pair struct{ from, to *config.File }

// pairRoutes checks every route before anything is written. It includes the removed routes, which continue from their
// checkpoints if they are added again.
func (d *deployment) pairRoutes(ctx context.Context, to *config.File) ([]pair, error) {
	from := d.file
	stored, err := coordination.ReadRoutes(ctx, d.catalog)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", location(from), err)
	}
	inFile := func(r control.RouteSpec) bool { return from.HasRoute(r.Name) }
	active := append(from.RouteSpecs(), slices.DeleteFunc(stored.Routes, inFile)...)
	var pairs []pair
	for i, spec := range slices.Concat(active, slices.DeleteFunc(stored.Removed, inFile)) {
		p, err := pairRoute(from, to, spec)
		if err != nil && i >= len(active) { // for example, its cluster is no longer in the files
			d.log.Warn("the checkpoints of a removed route are not copied", "route", spec.Name, "error", err)
			continue
		}
		if err == nil {
			err = requireNoSpill(p.from.Spill().Dir)
		}
		if err != nil {
			return nil, config.PrefixEach(err, "route "+spec.Name+": ")
		}
		pairs = append(pairs, p)
	}
	return pairs, nil
}

func pairRoute(from, to *config.File, spec control.RouteSpec) (pair, error) {
	if from.HasRoute(spec.Name) && !to.HasRoute(spec.Name) {
		return pair{}, errors.New("the route is missing from --to; a route keeps its state only under the same name")
	}
	// The state of a route that is not allowed moves too. No route runs here, and the new processes check it again.
	from, to = new(*from), new(*to)
	from.Compat.Unrestricted, to.Compat.Unrestricted = true, true
	old, fromErr := from.ForRoute(&spec)
	next, toErr := to.ForRoute(new(forBackend(spec, to)))
	return pair{old, next}, errors.Join(config.PrefixEach(fromErr, "--from: "), config.PrefixEach(toErr, "--to: "))
}

// migration copies routes. It connects to the new backend only when there is state to copy, because that creates the
// state topic.
type migration struct {
	old    *deployment
	next   *deployment // nil until the first route has state to copy
	to     *config.File
	result *Result
}

func (m *migration) close() error {
	if m.next == nil {
		return nil
	}
	return m.next.close()
}

// run copies every route, and then the list of the routes that were added at run time. A route that has mirrored nothing
// yet may still have a pause or topics. It is copied only after another route has shown that --from is correct.
func (m *migration) run(ctx context.Context, pairs []pair) error {
	unused, err := m.copyRoutes(ctx, pairs)
	if err != nil {
		return err
	}
	if m.result.Routes == 0 {
		return fmt.Errorf("%s: %w", m.result.From, ErrNoState)
	}
	if _, err = m.copyRoutes(ctx, unused); err != nil {
		return err
	}
	return copyCatalog(ctx, m.old.catalog, m.next.catalog, m.to)
}

// copyRoutes returns the routes that it has skipped because of ErrNoState.
func (m *migration) copyRoutes(ctx context.Context, pairs []pair) (skipped []pair, err error) {
	for _, p := range pairs {
		switch err := m.copyRoute(ctx, p); {
		case err == nil:
			m.result.Routes++
		case errors.Is(err, ErrNoState):
			skipped = append(skipped, p)
		default:
			return nil, config.PrefixEach(err, "route "+p.from.RouteName().Key()+": ")
		}
	}
	return skipped, nil
}

func (m *migration) copyRoute(ctx context.Context, p pair) error {
	return m.old.asLeader(ctx, p.from, func(ctx context.Context, old *side, oldCluster coordination.Cluster) error {
		all, err := old.export(ctx, oldCluster, m.result.Routes > 0)
		if err != nil {
			return fmt.Errorf("%s: %w", m.result.From, err)
		}
		m.result.Checkpoints += len(all.checkpoints)
		m.result.Settings += len(all.settings)
		m.result.Commands += len(all.commands)
		if m.next == nil {
			if m.next, err = connect(ctx, m.to, m.old.log); err != nil {
				return err
			}
		}
		return m.next.asLeader(ctx, p.to, func(ctx context.Context, next *side, c coordination.Cluster) error {
			if err := next.add(ctx, c, all); err != nil {
				return fmt.Errorf("%s: %w", m.result.To, err)
			}
			return errors.Join(old.requireNoWorkers(oldCluster), next.requireNoWorkers(c)) // a worker may have started meanwhile
		})
	})
}

// requireNoSpill checks the spill directory on this host. The directories of other hosts cannot be checked.
func requireNoSpill(dir string) error {
	spilled, err := queue.PartitionsIn(dir)
	switch {
	case len(spilled) > 0:
		return fmt.Errorf("directory %s has spill files of partition %s: %w", dir, spilled[0], ErrSpilled)
	case err != nil && !errors.Is(err, os.ErrNotExist):
		return fmt.Errorf("read the spill directory: %w", err)
	}
	return nil
}

func (d *deployment) asLeader(ctx context.Context, f *config.File, do func(context.Context, *side, coordination.Cluster) error) error {
	s, err := d.open(ctx, f)
	if err != nil {
		return err
	}
	err = s.lead(ctx, func(ctx context.Context, c coordination.Cluster) error { return do(ctx, s, c) })
	return errors.Join(err, s.close())
}

// export reads the state of the old side. Unless mayBeUnused is set, both the checkpoints and the coordination state must
// exist. Otherwise a typo in coordination.cluster would lose the settings, and would hide a running mirror.
func (s *side) export(ctx context.Context, c coordination.Cluster, mayBeUnused bool) (*state, error) {
	all, err := s.read(ctx, c)
	if err != nil {
		return nil, err
	}
	if !mayBeUnused && (len(all.checkpoints) == 0 || all.record == coordination.Route{} && len(all.topics) == 0) {
		return nil, ErrNoState
	}
	if err = s.merge(&all.record, s.identity()); err != nil {
		return nil, err
	}
	all.record.Group, all.record.ID = "", "" // these fields belong to the old backend
	err = all.dropForeign()
	return all, err
}

// add writes the part of the state that the new side does not have yet.
func (s *side) add(ctx context.Context, c coordination.Cluster, all *state) error {
	existing, err := s.read(ctx, c)
	if err == nil {
		err = all.without(existing)
	}
	if err != nil {
		return err
	}
	err = s.coordinator.UpdateRoute(ctx, func(record *coordination.Route) error {
		return errors.Join(s.merge(record, all.record), s.merge(record, s.identity()))
	})
	if err == nil {
		err = all.writeCluster(ctx, c)
	}
	if err == nil {
		err = all.writeStore(ctx, s.store)
	}
	return err
}

// identity returns the part of the route record that follows from the side's configuration.
func (s *side) identity() coordination.Route {
	return s.file.RouteCheck(nil).Route
}

func (*side) merge(record *coordination.Route, other coordination.Route) error {
	if differences := record.Merge(other); differences != nil {
		return &coordination.RouteMismatchError{
			Location: "the recorded one", Differences: differences, Hint: "Both files must describe the route that was mirrored",
		}
	}
	return nil
}

// forBackend returns a stored route without the fields that the backend of f does not have.
func forBackend(spec control.RouteSpec, f *config.File) control.RouteSpec {
	if !f.OnZooKeeper() {
		spec.OffsetsGroup = ""
	}
	return spec
}

// copyCatalog copies the run-time routes to the backend of f. It fails if that backend already has other routes.
func copyCatalog(ctx context.Context, from, to coordination.Catalog, f *config.File) error {
	stored, err := coordination.ReadRoutes(ctx, from)
	if err != nil || len(stored.Routes)+len(stored.Removed) == 0 {
		return err
	}
	for _, specs := range [][]control.RouteSpec{stored.Routes, stored.Removed} {
		for i := range specs {
			specs[i] = forBackend(specs[i], f)
		}
	}
	return coordination.UpdateRoutes(ctx, to, func(old *coordination.StoredRoutes) error {
		if len(old.Routes)+len(old.Removed) > 0 && !reflect.DeepEqual(*old, stored) {
			return fmt.Errorf("the new backend already stores other routes: %w", control.ErrConflict)
		}
		*old = stored
		return nil
	})
}
