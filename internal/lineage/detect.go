package lineage

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/causeway-mirror/causeway/internal/route"
)

// Candidate is a topic that a route is about to copy. It must first be checked for a replication loop.
type Candidate struct {
	Hop // Hop.Upstream lists the routes that copy into the source topic
	// Target should describe the topics of topicsFrom. Without them, only the cluster ID is compared.
	Target      route.ClusterIdentity
	TargetTopic string
}

// LoopError means that copying a topic would create a replication loop.
type LoopError struct {
	Route  string       // the route that rejects the topic
	Drop   bool         // the rejecting route has `loops: drop`
	Target ClusterTopic // the target of the rejected topic
	Loop   []Hop        // the other routes of the loop, nearest first
	// Unconfirmed is true if no topic ID proves that the records have come from the target cluster.
	Unconfirmed bool
}

// Error names all routes of the loop, and the remedy.
func (e *LoopError) Error() string { return e.Reason() + "; " + e.Remedy() }

// Reason is the first part of Error. It names all routes of the loop.
func (e *LoopError) Reason() string {
	reason, _ := e.describeLoop()
	return reason
}

// Remedy is the second part of Error.
func (e *LoopError) Remedy() string {
	_, remedy := e.describeLoop()
	if !e.Unconfirmed {
		return remedy
	}
	return remedy + "; no topic ID confirms the loop, so the cause may instead be two clusters that share " +
		"the cluster ID " + e.Target.Cluster + ", as those from Kafka's container image do; in that case, give the " +
		"target topic a name that the other routes do not select (route.topics.rules), " +
		"or create the target with its own cluster ID"
}

func (e *LoopError) describeLoop() (reason, remedy string) {
	routes := make([]string, len(e.Loop))
	for i := range e.Loop {
		routes[len(routes)-1-i] = e.Loop[i].Route
	}
	origin := e.Loop[len(e.Loop)-1]
	path := e.describePath(origin, routes)
	if origin.From() == e.Target && len(e.Loop) == 1 && origin.Drop != e.Drop {
		return path + " would copy it back", "set loops: drop on both routes, or on neither"
	}

	reason = path + " would copy the topic back to that cluster"
	if origin.From() == e.Target && e.Drop {
		return reason,
			"loops: drop allows only pairs of opposite routes, so connect the clusters in a chain or a star instead of a ring"
	}
	if origin.From() == e.Target {
		return reason, "exclude the topic from one of the routes"
	}
	return reason + " as topic " + e.Target.Topic, "that new topic would be copied again, so exclude it"
}

// describePath returns the common beginning of all LoopError messages.
func (e *LoopError) describePath(origin Hop, routes []string) string {
	return fmt.Sprintf("replication loop: the topic is copied from topic %s of cluster %s by %s, and this route, %s,",
		origin.Topic, origin.Cluster, strings.Join(routes, " and "), e.Route)
}

// Detect returns an error if the candidate must not be copied, and nil otherwise.
//
// A replication loop is a chain of routes that copies records back into the topic that they came from. There is a
// second kind of loop: the records return to their original cluster under another topic name, and the same routes copy
// that topic too. Two routes in opposite directions are not a loop if both have `loops: drop`. A longer ring is
// rejected even then. Its records would not circulate, but one more route between its clusters would deliver them twice.
//
// When several routes form a loop, only the most recently started route rejects the topic. Routes that cannot read the
// lineage records on their source are not counted, because they do not see the loop and would continue to copy. Every
// route that runs Detect reaches the same decision.
func Detect(c Candidate) *LoopError { return c.walk(c.Upstream, nil) }

func (c *Candidate) reject(loop []Hop) *LoopError {
	return &LoopError{
		Route:       c.Route,
		Drop:        c.Drop,
		Target:      ClusterTopic{c.Target.ID, c.TargetTopic},
		Loop:        loop,
		Unconfirmed: !loop[len(loop)-1].comesFrom(&c.Target),
	}
}

func (c *Candidate) walk(hops, path []Hop) *LoopError {
	if len(path) == maxDepth {
		return nil
	}
	for _, h := range hops {
		if c.dropped(h, path) {
			continue
		}
		extended := slices.Concat(path, []Hop{h})
		if c.closesLoop(extended) && c.isNewest(extended) {
			return c.reject(extended)
		}
		if rejected := c.walk(h.Upstream, extended); rejected != nil {
			return rejected
		}
	}
	return nil
}

// dropped reports whether the next route in the chain drops all records written by a given route (the entry h). That
// needs two conditions: the next route copies back to the given route's source, and both routes use `loops: drop`. The
// next route is the last element of path, or the candidate if path is empty.
func (c *Candidate) dropped(h Hop, path []Hop) bool {
	n := len(path)
	if n == 0 {
		return h.Drop && c.Drop && h.copiesTopic(&c.Target, c.TargetTopic)
	}
	readsTargetOfNext := &c.Hop
	if n > 1 {
		readsTargetOfNext = &path[n-2]
	}
	return h.Drop && path[n-1].Drop && h.SameSource(readsTargetOfNext)
}

// closesLoop reports whether a chain of upstream routes and the candidate form a loop. path lists the nearest route
// first.
func (c *Candidate) closesLoop(path []Hop) bool {
	origin := path[len(path)-1]
	if !origin.MayComeFrom(&c.Target) {
		return false
	}
	if origin.Topic == c.TargetTopic {
		return true
	}

	// The records return to their original cluster in a topic with another name. If every route also mirrors that name,
	// the records are copied again without end.
	topic := c.TargetTopic
	known := true
	for i := len(path) - 1; i >= 0 && known; i-- {
		if !path[i].Selection.Matches(topic) {
			return false
		}
		topic, known = path[i].Selection.renamed(topic)
	}
	return !known || c.Selection.Matches(topic)
}

// isNewest reports whether the candidate's route is the most recently started route of the loop. Routes that cannot
// detect the loop are not considered.
func (c *Candidate) isNewest(path []Hop) bool {
	for i := range path {
		h := &path[i]
		later := cmp.Or(cmp.Compare(h.Since, c.Since), strings.Compare(h.Route, c.Route),
			strings.Compare(h.Cluster, c.Cluster),
			strings.Compare(h.Topic, c.Topic), slices.Compare(h.TopicID[:], c.TopicID[:])) > 0 // names and IDs break ties
		if later && !h.CannotReadSource {
			return false
		}
	}
	return true
}
