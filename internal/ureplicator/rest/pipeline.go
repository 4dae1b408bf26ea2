package rest

import (
	"cmp"
	"strings"
)

// Pipeline is the name that federated uReplicator uses for a source cluster and a target cluster. In Causeway, each
// pipeline is one route.
type Pipeline struct{ Source, Target string }

// ParsePipeline parses "@source@target".
func ParsePipeline(name string) (Pipeline, bool) {
	parts := strings.Split(name, "@")
	if len(parts) != 3 || parts[0] != "" || parts[1] == "" || parts[2] == "" {
		return Pipeline{}, false
	}
	return Pipeline{Source: parts[1], Target: parts[2]}, true
}

// ParseRoute parses "@source@target@id", the name of one of the routes into which uReplicator splits a pipeline.
func ParseRoute(name string) (p Pipeline, id string, ok bool) {
	i := strings.LastIndex(name, "@")
	p, ok = ParsePipeline(name[:max(i, 0)])
	return p, name[i+1:], ok && i < len(name)-1
}

// String returns "@source@target".
func (p Pipeline) String() string { return "@" + p.Source + "@" + p.Target }

// routeID is the ID under which the manager's API shows the only route of a pipeline.
const routeID = "0"

// route returns the name under which the manager's API shows the pipeline's route.
func (p Pipeline) route() string { return p.String() + "@" + routeID }

// pipeline returns the pipeline that the query parameters src and dst name.
func (c request) pipeline() Pipeline { return Pipeline{Source: c.param("src"), Target: c.param("dst")} }

// param returns a query parameter. uReplicator's responses show a missing parameter as "null".
func (c request) param(name string) string { return cmp.Or(c.URL.Query().Get(name), "null") }
