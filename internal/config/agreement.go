package config

import (
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/causeway-mirror/causeway/handler"
	"github.com/causeway-mirror/causeway/internal/coordination"
	"github.com/causeway-mirror/causeway/internal/route"
)

// perProcess reports whether the processes of a route may have different values of a key. All other keys are compared,
// including keys that are added later. Every secret is in one of these sections, so no digest of a secret is stored.
func perProcess(key string) bool {
	return key != "server.read_only" && slices.ContainsFunc([]string{ // a read-only process runs no run-time route
		"worker", "server", "log", "coordination", "offsets", "clusters", "routes", "route.source", "route.target",
		"route.topics.mapping_file", "controller.id", "controller.backup", "controller.await_restore",
	}, func(section string) bool { return key == section || strings.HasPrefix(key, section+".") })
}

// recordKeys returns the keys that decide, for all topics of a route, which records are copied and how.
func recordKeys() (names []string) {
	for _, k := range declaredKeys() {
		if k.tag.Get("fingerprint") != "" {
			names = append(names, k.Name)
		}
	}
	return names
}

// digest hashes the YAML form of a value, in which the keys of maps are sorted. The order of a list of strings does not matter.
func digest(value any) string {
	if list, ok := value.([]string); ok {
		value = slices.Sorted(slices.Values(list))
	}
	text, _ := yaml.Marshal(value) // every value of a file has a YAML form
	sum := sha256.Sum256(text)
	return hex.EncodeToString(sum[:8])
}

// topicDigests returns the fingerprint of one topic. It is empty unless the topic has its own mapping, filter or transform.
func topicDigests(t handler.Topic) route.Digests {
	d := route.Digests{}
	if t.Mapped != "" {
		d[route.KeyMapping] = digest(t.Mapped)
	}
	if t.Fingerprint != "" {
		d[route.KeyOverrides] = t.Fingerprint
	}
	return d
}

// Fingerprints describes the route of a validated file. h is nil if the process lacks the mapping file. The result is nil
// if only the workers know how the topics are copied.
func (f *File) Fingerprints(h *handler.Handler) route.Fingerprints {
	if f.Compat.MappingUnknown {
		return nil
	}
	own := route.Digests{}
	defaults := Default()
	for _, k := range changedKeys(defaults.Keys(), f.Keys()) {
		if !perProcess(k.Name) {
			own[k.Name] = digest(k.value.Interface())
		}
	}
	if f.RuntimeRoutes.Allow != nil { // an empty list is not the default
		own[allowKey] = digest(f.RuntimeRoutes.Allow)
	}
	mappingKnown := h != nil
	if !mappingKnown {
		h, _ = handler.New(handler.Config{Overrides: f.Route.Topics.Overrides}, "", "") // the overrides have been validated
	}
	// The handler has the effective values of these keys. For example, a mapping may be in the file or in the mapping file.
	all := route.Fingerprints{route.AllTopics: own}
	mappings := map[string]string{}
	filters := map[string]string{}
	for _, t := range h.Special() {
		all[t.Source] = topicDigests(t)
		if t.Mapped != "" {
			mappings[t.Source] = t.Mapped
		}
		if t.Fingerprint != "" {
			filters[t.Source] = t.Fingerprint
		}
	}
	for key, value := range map[string]any{route.KeyMapping: mappings, route.KeyOverrides: filters, route.KeyOverrides + ".*.limits": h.Limits()} {
		own[key] = digest(value)
		if reflect.ValueOf(value).Len() == 0 {
			delete(own, key)
		}
	}
	if !mappingKnown {
		own[route.KeyMapping] = route.UnknownDigest
	}
	if f.stored { // all processes get the patterns from the catalog, and they show nothing about a process's file
		delete(own, route.KeyInclude)
	}
	return all
}

// Disagreement returns the check of a worker that has this file. The check returns the keys that keep the worker from
// copying a topic, because their values differ from those that the leader has published.
func (f *File) Disagreement(h *handler.Handler, leader route.Fingerprints) func(handler.Topic) []string {
	own := f.Fingerprints(h)[route.AllTopics]
	ofRoute := leader[route.AllTopics]
	differences := own.Differences(ofRoute)
	decisive := recordKeys()
	filter, _ := f.Filter() // ValidateRoute has already reported any error
	return func(t handler.Topic) []string {
		if ofRoute == nil { // a controller with uReplicator's options does not know the workers' settings
			return nil
		}
		keys := slices.DeleteFunc(slices.Clone(differences), func(key string) bool {
			switch key {
			case route.KeyExclude:
				return filter.Exclusion(t.Source) == ""
			case route.KeyInclude: // a worker needs no patterns
				return own[key] == "" || ofRoute[key] == "" || leader[t.Source][route.MarkManual] != "" || filter.SkipReason(t.Source, false) == ""
			}
			return !slices.Contains(decisive, key)
		})
		return slices.DeleteFunc(append(keys, topicDigests(t).Differences(leader[t.Source])...), func(key string) bool {
			// uReplicator's options imply other defaults than a file has. Such a worker only must not bypass a filter.
			return f.Compat.NoCatalog && key != route.KeyOverrides || key == route.KeyMapping && ofRoute[key] == route.UnknownDigest
		})
	}
}

// RouteDigests returns the digests of the file's routes whose state is at a location (see StateLocation), by route name.
func (f *File) RouteDigests(location string) map[string]route.Digests {
	all := map[string]route.Digests{}
	_ = f.EachRoute(func(one *File) error { // the function returns no error
		if f.StateLocation(one.Route.Target.Name) == location {
			h, _ := one.Handler() // nil if a controller lacks the mapping file
			all[one.RouteName().Key()] = one.Fingerprints(h)[route.AllTopics]
		}
		return nil
	})
	return all
}

// ErrOtherDeployment means that a file has nothing in common with the stored state of its deployment.
var ErrOtherDeployment = errors.New("the stored state belongs to a deployment that mirrors other topics")

// CheckDeployment returns an error that wraps ErrOtherDeployment if the routes of a file have stored topics at a location,
// and no route of f continues any of them. That is probably a second deployment without its own coordination.name. As the
// leader, its process would stop all topics of the first deployment.
//
// Routes with other names must continue all topics, because two teams may share some. They have new route records, so the
// route check does not compare their source.
func (f *File) CheckDeployment(location string, stored map[string]coordination.StoredSelection) error {
	own := f.RouteDigests(location)
	var refusal error
	for _, name := range sortedKeys(stored) {
		s := stored[name]
		evidence := s.Include != "" && len(s.Topics) > 0
		stopped := slices.Clone(s.Topics)
		for ownName, digests := range own {
			one, _ := f.ForRoute(&route.Spec{Name: ownName}) // the file has been validated
			filter, _ := one.Filter()
			selected := func(topic string) bool { return filter.SkipReason(topic, false) == "" }
			sameSource := slices.ContainsFunc(one.Route.Source.Bootstrap, func(address string) bool { return slices.Contains(s.Source, address) })
			samePatterns := digests[route.KeyInclude] == s.Include
			if sameSource {
				stopped = slices.DeleteFunc(stopped, func(topic string) bool { return samePatterns || selected(topic) })
			}
			if ownName == name && (!evidence || samePatterns || slices.ContainsFunc(s.Topics, selected)) || len(stopped) == 0 && len(s.Topics) > 0 {
				return nil
			}
		}
		if evidence && len(own) > 0 {
			refusal = fmt.Errorf("%w: %s has the route %s with topics such as %s. This process has neither a route of that name whose "+
				"%s selects one of those topics, nor routes from the same source address that select all of them. For a separate "+
				"deployment, choose another coordination.name (--name). To change the topics on purpose, reload the new file with SIGHUP, or "+
				"restart once with the old route name and both the old and the new patterns",
				ErrOtherDeployment, f.StateName(), name, slices.Min(stopped), IncludeKey)
		}
	}
	return refusal
}
