package federation

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/causeway-mirror/causeway/controller"
	"github.com/causeway-mirror/causeway/internal/backoff"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/ureplicator/rest"
)

// termPollInterval is how often a request checks whether a starting route has its leader.
const termPollInterval = 20 * time.Millisecond

// Routes are the routes of the deployment, as seen by a controller process.
type Routes interface {
	// Entries returns the routes. It does no I/O.
	Entries() []route.Entry
	// Add adds a route, and returns when this process has started it.
	Add(ctx context.Context, spec route.Spec) error
	// Remove removes a route and keeps its checkpoints.
	Remove(ctx context.Context, id route.ID) error
	// Problem returns the reason why Entries may be incomplete, or nil. It does no I/O.
	Problem() error
	// Leads reports whether this process leads the deployment.
	Leads() bool
	// Term returns the current term of a route, or an error if this process does not lead the route.
	Term(name string) (*controller.Term, error)
}

// pipelines implements the operations on pipelines with routes.
type pipelines struct {
	routes Routes
	// locks holds a *sync.Mutex for each route name. It prevents the removal of a route while a topic is added to it.
	locks sync.Map
}

// Pipelines implements rest.Federation.
func (ps *pipelines) Pipelines() []rest.Pipeline {
	var all []rest.Pipeline
	for _, entry := range ps.routes.Entries() {
		p := rest.Pipeline{Source: entry.Source, Target: entry.Target}
		if entry.ID() == (route.ID{Name: routeName(p)}) && entry.OffsetsGroup == offsetsGroup(p) {
			all = append(all, p)
		}
	}
	slices.SortFunc(all, func(a, b rest.Pipeline) int { return strings.Compare(a.String(), b.String()) })
	return all
}

// Term implements rest.Federation. It waits for a route that is starting.
func (ps *pipelines) Term(ctx context.Context, p rest.Pipeline) (*controller.Term, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	for slices.Contains(ps.Pipelines(), p) {
		term, err := ps.routes.Term(routeName(p))
		if err == nil {
			return term, nil
		}
		if !ps.routes.Leads() || !backoff.Sleep(ctx, termPollInterval) {
			return nil, fmt.Errorf("route %s is not running (see `causeway routes list`): %w",
				routeName(p), route.ErrNotLeader)
		}
	}
	return nil, &route.NotFoundError{What: "pipeline", Name: p.String()}
}

func (ps *pipelines) lock(p rest.Pipeline) (unlock func()) {
	stored, _ := ps.locks.LoadOrStore(routeName(p), &sync.Mutex{})
	mu, _ := stored.(*sync.Mutex)
	mu.Lock()
	return mu.Unlock
}

// change calls the given function with the term of a pipeline. It adds the pipeline's route if necessary, and removes
// that route again if the function adds no topic.
func (ps *pipelines) change(ctx context.Context, pipeline rest.Pipeline, do func(*controller.Term) error) error {
	unlock := ps.lock(pipeline)
	defer unlock()
	isNew := !slices.Contains(ps.Pipelines(), pipeline)
	if isNew {
		spec := route.Spec{
			Name:         routeName(pipeline),
			Source:       pipeline.Source,
			Target:       pipeline.Target,
			OffsetsGroup: offsetsGroup(pipeline),
		}
		err := ps.routes.Add(ctx, spec)
		if errors.Is(err, route.ErrExists) { // not wrapped, because the topic does not exist
			return &route.InvalidError{
				Key:    "pipeline",
				Value:  pipeline,
				Reason: "route " + spec.Name + " already exists, with other clusters or offsets",
			}
		}
		if err != nil {
			return fmt.Errorf("add route %s: %w", spec.Name, err)
		}
	}

	term, err := ps.Term(ctx, pipeline)
	if err != nil {
		return err
	}
	err = do(term)
	if isNew && len(term.State().TopicNames()) == 0 {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), requestTimeout)
		defer cancel()
		// A new route without topics is removed again, above all if the change has failed.
		removeErr := ps.routes.Remove(ctx, route.ID{Name: routeName(pipeline)})
		return errors.Join(err, removeErr)
	}
	return err
}

// AddTopic implements rest.Federation.
func (ps *pipelines) AddTopic(ctx context.Context, p rest.Pipeline, topic string) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	return ps.change(ctx, p, func(term *controller.Term) error {
		_, err := term.Topics.AddFromSource(ctx, topic)
		return err
	})
}

// RemovePipeline implements rest.Federation.
func (ps *pipelines) RemovePipeline(ctx context.Context, p rest.Pipeline) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	term, err := ps.Term(ctx, p)
	if err != nil {
		return err
	}
	unlock := ps.lock(p)
	defer unlock()
	if state := term.State(); len(state.Topics) > 0 {
		return &rest.NotEmptyError{Partitions: len(state.Partitions())}
	}
	return ps.routes.Remove(ctx, route.ID{Name: routeName(p)})
}
