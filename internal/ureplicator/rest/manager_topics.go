package rest

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/causeway-mirror/causeway/controller"
	"github.com/causeway-mirror/causeway/internal/route"
)

var errNoTopic = errors.New("the path has no topic; use /topics/TOPIC with the query parameters src and dst")

func (m *Manager) getTopics(w http.ResponseWriter, req request) {
	name := req.arg(0)
	if strings.HasPrefix(name, "@") {
		m.getPipeline(w, name)
		return
	}
	switch terms, err := m.terms(req.Context()); {
	case err != nil:
		writeManagerFailure(w, err, http.StatusInternalServerError, "Failed to get topics")
	case name == "":
		m.listTopics(w, terms)
	default:
		m.describeTopic(w, terms, name)
	}
}

func (m *Manager) listTopics(w http.ResponseWriter, terms map[Pipeline]*controller.Term) {
	topics := map[string]map[string]any{}
	for p, term := range terms {
		holder := map[string]any{"controller": m.cfg.ID, "route": p.route(), "workers": liveWorkers(term)}
		for _, topic := range term.State().TopicNames() {
			if topics[topic] == nil {
				topics[topic] = map[string]any{}
			}
			topics[topic][p.String()] = holder
		}
	}
	if len(topics) == 0 {
		writeMessage(w, http.StatusOK, "No topic is added in uReplicator!")
		return
	}
	body := map[string]any{}
	for topic, pipelines := range topics {
		body[topic] = pipelines
	}
	body["topics"] = slices.Sorted(maps.Keys(topics)) // set last, because a topic can be named "topics"
	writeMessage(w, http.StatusOK, body)
}

func (m *Manager) describeTopic(w http.ResponseWriter, terms map[Pipeline]*controller.Term, name string) {
	views := map[string]any{}
	workers := map[string][]string{}
	for p, term := range terms {
		if topic, view, err := term.Topics.Topic(name); err == nil {
			views[p.route()] = topicView(name, topic.Assigned, view)
			workers[p.route()] = liveWorkers(term)
		}
	}
	if len(views) == 0 {
		writeMessagef(w, http.StatusNotFound, "Failed to find topic: %s", name)
		return
	}
	managerView := m.view(name, slices.Sorted(maps.Keys(views)))
	managerView["workers"] = workers
	writeMessage(w, http.StatusOK, map[string]any{"managerView": managerView, "controllerView": views})
}

func (m *Manager) getPipeline(w http.ResponseWriter, name string) {
	if p, _ := ParsePipeline(name); !slices.Contains(m.federation.Pipelines(), p) {
		writeMessagef(w, http.StatusNotFound, "Failed to get view for route: %s, it is not existed!", name)
		return
	}
	writeMessage(w, http.StatusOK, m.view(name, []string{routeID}))
}

// view returns the manager's view of a topic or a pipeline, which shows the controller of each of its routes.
func (m *Manager) view(name string, routes []string) map[string]any {
	controllers := map[string][]string{}
	for _, name := range routes {
		controllers[name] = []string{m.cfg.ID}
	}
	return map[string]any{
		"topic":                        name,
		"idealState":                   controllers,
		"externalView":                 controllers,
		"serverToPartitionMapping":     map[string]any{m.cfg.ID: routes},
		"serverToNumPartitionsMapping": map[string]int{m.cfg.ID: len(routes)},
	}
}

// liveWorkers returns the IDs of a route's live workers in sorted order.
func liveWorkers(term *controller.Term) []string {
	ids := []string{}
	for id, worker := range term.State().Workers {
		if worker.Live {
			ids = append(ids, id)
		}
	}
	slices.Sort(ids)
	return ids
}

func (m *Manager) postTopic(w http.ResponseWriter, req request) {
	topic := req.arg(0)
	p := req.pipeline()
	if topic == "" {
		writeException(w, req, errNoTopic)
		return
	}
	if !m.cfg.Allows(p) {
		const text = "Failed to whitelist topic %s on uReplicator because of not valid pipeline from %s to %s"
		writeMessagef(w, http.StatusNotFound, text, topic, p.Source, p.Target)
		return
	}
	subject := fmt.Sprintf("%s from: %s to: %s", topic, p.Source, p.Target)
	var absent *route.AbsentError
	switch err := m.federation.AddTopic(req.Context(), p, topic); {
	case err == nil:
		writeMessagef(w, http.StatusOK, "Successfully add new topic: %s", subject)
	case errors.Is(err, route.ErrExists):
		writeMessagef(w, http.StatusOK, "Failed to add new topic: %s, it is already existed!", subject)
	case errors.As(err, &absent) && absent.Denied == nil: // a missing ACL is reported as an exception, with its reason
		writeMessagef(w, http.StatusNotFound,
			"Failed to whitelist new topic: %s, it's not existed in source Kafka cluster!", topic)
	default:
		writeManagerFailure(w, err, http.StatusInternalServerError, "Failed add new topic: "+subject)
	}
}

func (m *Manager) putTopic(w http.ResponseWriter, req request) {
	topic := cmp.Or(req.arg(0), "null")
	p := req.pipeline()
	count := req.param("partitions")
	subject := fmt.Sprintf("the topic %s in pipeline %s to %s partitions", topic, p, count)
	switch err := m.expand(req, topic, count); {
	case err == nil:
		writeMessagef(w, http.StatusOK, "Successfully expand %s", subject)
	case errors.Is(err, route.ErrNotFound):
		writeMessagef(w, http.StatusNotFound, "Topic %s doesn't exist in pipeline %s, abandon expanding topic!", topic, p)
	default:
		writeManagerFailure(w, err, http.StatusNotFound, "Failed to expand "+subject)
	}
}

// expand adds the partitions that the source topic has gained. It never exceeds the partition count of the source: such
// partitions could not be mirrored, and could not be removed again. Topic discovery adds them when the source has them.
func (m *Manager) expand(req request, name, count string) error {
	term, err := m.federation.Term(req.Context(), req.pipeline())
	if err != nil {
		return err
	}
	topic, _, err := term.Topics.Topic(name)
	if err != nil {
		return err
	}
	wanted, err := strconv.ParseInt(count, 10, 32)
	if err != nil {
		return notANumber("partitions", count)
	}
	if wanted <= int64(topic.Partitions) {
		const text = "New partition %d is not bigger than current partition %d of topic %s, abandon expanding topic!"
		return fmt.Errorf(text, wanted, topic.Partitions, name) //nolint:staticcheck // clients parse the exact text
	}
	inSource, err := term.Topics.InSource(req.Context(), name)
	if err != nil {
		return err
	}
	return term.Topics.Expand(req.Context(), name, inSource)
}

func (m *Manager) deleteTopic(w http.ResponseWriter, req request) {
	topic := req.arg(0)
	pipeline := req.pipeline()
	if topic == "" {
		writeException(w, req, errNoTopic)
		return
	}
	if strings.HasPrefix(topic, "@") {
		m.deletePipeline(w, req, topic)
		return
	}

	err := m.deleteFromPipeline(req.Context(), pipeline, topic)
	switch {
	case err == nil:
		writeMessagef(w, http.StatusOK, "Successfully delete topic: %s from %s to %s", topic, pipeline.Source, pipeline.Target)
	case errors.Is(err, route.ErrNotFound):
		writeMessagef(w, http.StatusOK, "Failed to delete not existed topic: %s in pipeline: %s", topic, pipeline)
	default:
		operation := fmt.Sprintf("Failed to delete topic: %s from: %s to: %s", topic, pipeline.Source, pipeline.Target)
		writeManagerFailure(w, err, http.StatusInternalServerError, operation)
	}
}

func (m *Manager) deleteFromPipeline(ctx context.Context, pipeline Pipeline, topic string) error {
	term, err := m.federation.Term(ctx, pipeline)
	if err != nil {
		return err
	}
	return term.Topics.Delete(ctx, topic)
}

func (m *Manager) deletePipeline(w http.ResponseWriter, req request, name string) {
	p, _ := ParsePipeline(name) // an invalid name gives the zero value, which has no route
	switch err := m.federation.RemovePipeline(req.Context(), p); {
	case err == nil:
		writeMessagef(w, http.StatusOK, "Successfully delete pipeline: %s", name)
	case errors.Is(err, route.ErrNotFound):
		writeMessagef(w, http.StatusNotFound, "Failed to delete not existed pipeline: %s", name)
	default:
		writeManagerFailure(w, err, http.StatusInternalServerError, "Failed to delete topic: "+name)
	}
}
