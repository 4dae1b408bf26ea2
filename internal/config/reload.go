package config

import (
	"fmt"
	"slices"
)

// Component is a part of a process that applies reloaded keys. The reload tag of a key lists its components.
type Component string

// The components.
const (
	InProcess    Component = "process"
	InRoute      Component = "route" // what the controller and the worker of a route share
	InWorker     Component = "worker"
	InController Component = "controller"
)

// Hook applies the values of some keys to a running component. The process reloads a File, and the other components
// reload their Route.
type Hook[T File | Route] struct {
	Keys  []string
	Apply func(next *T) // cannot fail, because next has passed all checks
}

// Hooks returns the function that applies a reloaded configuration to a component. That function calls every hook, even
// if its keys are unchanged, because a key can name a file whose content has changed.
//
// Hooks panics unless the hooks cover exactly the keys whose reload tag names the component. Without this check, a
// reload could report success and change nothing. The check does not depend on any configuration, so call Hooks when the
// component is built. Every test that starts the component then fails if a hook is missing.
func Hooks[T File | Route](c Component, hooks ...Hook[T]) func(next *T) {
	var declared, hooked []string
	for _, k := range declaredKeys() {
		if slices.Contains(k.ReloadedBy(), c) {
			declared = append(declared, k.Name)
		}
	}
	for _, h := range hooks {
		hooked = append(hooked, h.Keys...)
	}
	slices.Sort(declared)
	slices.Sort(hooked)
	if !slices.Equal(declared, slices.Compact(hooked)) {
		panic(fmt.Sprintf("BUG: the keys %v have the tag reload:%q, but that component has hooks for %v", declared, c, hooked))
	}
	return func(next *T) {
		for _, h := range hooks {
			h.Apply(next)
		}
	}
}

// TopicKeys returns the reloadable keys that select topics or refer to them.
func TopicKeys() []string {
	return []string{
		"route.topics.include", "route.topics.exclude", "route.topics.mapping_file", "route.topics.shared", "route.topics.rules",
	}
}

// restartKeys returns the names of the changed keys that no component reloads. It does not return the values, because
// some are secrets.
func restartKeys(before, after []Key) []string {
	var names []string
	for _, key := range changedKeys(before, after) {
		if len(key.ReloadedBy()) == 0 {
			names = append(names, key.Name)
		}
	}
	return names
}
