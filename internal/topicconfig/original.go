package topicconfig

import (
	"maps"
	"slices"

	"github.com/causeway-mirror/causeway/offsets"
)

// Original is what the forward direction of a route remembers about a source topic, so that the reverse direction does
// not copy the settings of the standby back. docs/development/formats.md describes the format.
type Original struct {
	// Replicas is the replication factor of the source topic, or 0 if it is unknown.
	Replicas int `json:"replicas,omitempty"`
	// Configs has the configs whose values on the target topic do not come from the source topic.
	Configs map[string]Setting `json:"configs,omitempty"`
}

// Setting is one config of an Original.
type Setting struct {
	// Own is the value on the source topic. It is empty if it is unknown.
	Own string `json:"own,omitempty"`
	// Standby has the value on the target topic, and the value that config sync is about to set there.
	Standby []string `json:"standby,omitempty"`
}

func (s Setting) onStandby(key, value string) bool {
	return slices.ContainsFunc(s.Standby, func(standby string) bool { return SameValue(key, standby, value) })
}

// Originals returns the table in which a reverse direction has its copies of Record.Original. Its keys are the names of
// the reverse direction's source topics.
func Originals(store offsets.DocumentStore) offsets.Table[Original] {
	return offsets.Table[Original]{Store: store, Name: "original-topics"}
}

// Reverse returns the policy for the reverse direction of a route. The overrides are settings for the route's target
// cluster, which is the source of that direction.
func (p Policy) Reverse() Policy {
	p.sourceOverrides = p.Overrides
	p.Overrides = nil
	p.reversed = true
	return p
}

// IsReverse reports whether the policy is a result of Reverse.
func (p Policy) IsReverse() bool { return p.reversed }

// Settings returns Original.Configs for a target topic. current has the topic's effective configs, set has those that are
// set on the topic itself, and planned has the effective configs after config sync and a cutover.
//
// It compares the two topics instead of relying on the policy alone. A value stays on the target topic after its override
// was removed from the configuration, and an operator may have raised it.
func (p Policy) Settings(
	previous Original, sources []Source, current, set, planned map[string]string,
) map[string]Setting {
	keys := slices.Concat(CopiedKeys(), p.Include, p.Exclude, []string{MinInsyncReplicas})
	keys = slices.AppendSeq(keys, maps.Keys(p.Overrides))
	keys = slices.AppendSeq(keys, maps.Keys(set))
	keys = slices.AppendSeq(keys, maps.Keys(previous.Configs))

	settings := map[string]Setting{}
	for _, key := range keys {
		own := commonValue(sources, key)
		configured := p.Overrides[key] != "" || p.excludes(key)
		keepsTimestamps := ForTimestamps(key) && KeepsTimestamps(key, planned[key])
		forMirroring := keepsTimestamps || notCompared.MatchString(key)
		differs := own != "" && !SameValue(key, own, planned[key]) && !forMirroring
		leftOver := previous.Configs[key].onStandby(key, current[key]) && !SameValue(key, own, current[key])
		if configured || differs || leftOver {
			settings[key] = Setting{Own: own, Standby: slices.Compact([]string{current[key], planned[key]})}
		}
	}
	if len(settings) == 0 {
		return nil
	}
	return settings
}

// standbySettings completes Original.Configs from the configuration, because the forward direction has no record of a
// topic that it has never mirrored, or after its state was lost. source is a source topic of the reverse direction.
func (p Policy) standbySettings(source Source, original Original) map[string]Setting {
	settings := map[string]Setting{}
	maps.Copy(settings, original.Configs)
	for key, override := range p.sourceOverrides {
		if setting, known := settings[key]; known || SameValue(key, override, source.Configs[key]) {
			setting.Standby = slices.Concat(setting.Standby, []string{override})
			settings[key] = setting
		}
	}

	assume := func(keys ...string) {
		for _, key := range keys {
			if _, known := settings[key]; !known {
				settings[key] = Setting{Standby: []string{source.Configs[key]}}
			}
		}
	}

	assume(p.Exclude...)
	// The original topic may have been compacted, and its retention then had no effect.
	if policy, found := settings[CleanupPolicy]; found && policy.Own == "" {
		assume(RetentionMs, RetentionBytes)
	}
	return settings
}

// WithoutStandbySettings returns a source topic of the reverse direction as it would be without the settings for its
// cluster. Sync, comparisons and cutovers all use this result, so none of them carries such a setting to the other
// cluster, or reports it as a difference. have holds the effective configs of the target topic, or the result of Restored
// if that topic does not exist. For a forward direction, the source topic is returned unchanged.
func (p Policy) WithoutStandbySettings(source Source, original Original, have map[string]string) Source {
	if !p.reversed || source.Configs == nil {
		return source
	}
	result := source
	result.Configs = With(source.Configs, nil)
	result.Set = With(source.Set, nil)

	for key, setting := range p.standbySettings(source, original) {
		value := source.Configs[key]
		// A new value was set after the cutover. It counts, unless the target would delete records that it has kept so
		// far.
		if value != "" && !setting.onStandby(key, value) && !KeepsLess(have, key, value, have[key]) {
			continue
		}
		delete(result.Set, key)
		result.Configs[key] = have[key]
		switch {
		case setting.Own == "":
		case ForTimestamps(key): // the target has the mirror's value for now, and a cutover restores its own
			result.Configs[key] = setting.Own
			result.Set[key] = setting.Own
		case KeepsLess(have, key, have[key], setting.Own) && KeepsLess(have, key, have[key], value):
			result.Configs[key] = setting.Own // the target now deletes earlier than both clusters did
		}
		if result.Configs[key] == "" {
			delete(result.Configs, key)
		}
	}
	return result
}

// KeepsLess reports whether a topic deletes data earlier with one value of a config than with another.
func KeepsLess(configs map[string]string, key, value, other string) bool {
	before := With(configs, map[string]string{key: other})
	return value != "" && other != "" && len(Destructive(before, map[string]string{key: value})) > 0
}

// Restored returns the configs that a topic had on the route's source cluster, for a reverse direction that creates the
// topic there again. It has only the configs that cannot be copied from the standby. unknown lists those without a
// remembered value. They get a value that deletes nothing, or else the broker's default.
func (p Policy) Restored(source Source, original Original) (configs map[string]string, unknown []string) {
	if !p.reversed {
		return nil, nil
	}
	keepAll := With(Unknown(), map[string]string{
		DeleteRetentionMs:  formatLimit(DeleteRetentionMs, unlimited),
		MaxCompactionLagMs: Unlimited,
	})

	configs = map[string]string{}
	wasTiered := IsTrue(original.Configs[RemoteStorageEnable].Own)
	for key, setting := range p.standbySettings(source, original) {
		switch {
		case ForTiering(key) && wasTiered && setting.Own != "": // the disks of that cluster may be too small for the topic
			configs[key] = setting.Own
		case ForTimestamps(key), !slices.Contains(CopiedKeys(), key) && !Portable(key):
		case setting.Own != "":
			configs[key] = setting.Own
		default:
			unknown = append(unknown, key)
			if keepAll[key] != "" {
				configs[key] = keepAll[key]
			}
		}
	}
	slices.Sort(unknown)
	return configs, unknown
}
