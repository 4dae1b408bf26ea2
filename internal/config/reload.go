package config

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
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

// Hook applies the values of some keys to a running component.
type Hook struct {
	Keys  []string
	Apply func(next *File) // cannot fail, because next has passed all checks
}

// Hooks returns the function that applies a reloaded configuration to a component. That function calls every hook, even
// if its keys are unchanged, because a key can name a file whose content has changed.
//
// Hooks panics unless the hooks cover exactly the keys whose reload tag names the component. Without this check, a
// reload could report success and change nothing. The check does not depend on any configuration, so call Hooks when the
// component is built. Every test that starts the component then fails if a hook is missing.
func Hooks(c Component, hooks ...Hook) func(next *File) {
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
	return func(next *File) {
		for _, h := range hooks {
			h.Apply(next)
		}
	}
}

// TopicKeys returns the reloadable keys that select topics or refer to them.
func TopicKeys() []string {
	return []string{"route.topics.include", "route.topics.exclude", "route.topics.mapping", "route.topics.mapping_file", "route.topics.overrides"}
}

// ReloadedBy returns the components that apply a new value of the key. If there are none, a change needs a restart.
func (k Key) ReloadedBy() []Component {
	var all []Component
	for name := range strings.FieldsSeq(k.tag.Get("reload")) {
		all = append(all, Component(name))
	}
	return all
}

// RestartKeys returns the changed configuration keys that need a restart to take effect. It does not return the values,
// because some are secrets. It does not look into the list routes; call it for each named route too (see ForRoute).
func (f *File) RestartKeys(next *File) []string {
	var names []string
	for _, k := range changedKeys(f.Keys(), next.Keys()) {
		if len(k.ReloadedBy()) == 0 {
			names = append(names, k.Name)
		}
	}
	return names
}

// changedKeys compares the keys of two values of one type, and returns those that differ.
func changedKeys(before, after []Key) []Key {
	var changed []Key
	for i, k := range after {
		a := before[i].value
		b := k.value
		bothEmpty := (a.Kind() == reflect.Slice || a.Kind() == reflect.Map) && a.Len()+b.Len() == 0
		if !bothEmpty && !reflect.DeepEqual(a.Interface(), b.Interface()) {
			changed = append(changed, k)
		}
	}
	return changed
}
