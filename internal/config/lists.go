package config

import (
	"maps"
	"slices"

	"github.com/causeway-mirror/causeway/internal/selection"
)

// IncludeKey is how messages refer to the setting that selects the topics to mirror.
const IncludeKey = "route.topics.include (--topics)"

// topicLists returns all settings of the configuration file that refer to source topics.
func (f *File) topicLists() selection.Lists {
	t := &f.Route.Topics
	return selection.Lists{
		Include: selection.Entries(IncludeKey, t.Include...),
		Exclude: selection.Entries("route.topics.exclude (--exclude)", t.Exclude...),
		Settings: slices.Concat(
			selection.Entries("route.topics.overrides", slices.Sorted(maps.Keys(t.Overrides))...),
			selection.Entries("route.topics.mapping", slices.Sorted(maps.Keys(t.Mapping))...),
			selection.Entries("route.topics.mapping_file", t.MappingFileTopics()...),
		),
	}
}

// Lists returns the topic lists that were in the configuration file when this filter was compiled.
func (f Filter) Lists() selection.Lists { return f.lists }

// named reports whether an include pattern names the topic literally.
func (f Filter) named(topic string) bool {
	return slices.ContainsFunc(f.include, func(p pattern) bool { return selection.Named(p.text, topic) })
}
