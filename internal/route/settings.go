package route

import (
	"errors"
	"fmt"
	"maps"
	"math"
	"strconv"
)

// Limits are the rates at which one worker may fetch from the source; 0 = no limit.
type Limits struct {
	RecordsPerSecond float64 `json:"records_per_second"`
	BytesPerSecond   float64 `json:"bytes_per_second"` // compressed bytes
}

// Validate returns an *InvalidError for each limit that is negative, infinite or NaN.
func (l Limits) Validate() error {
	var errs []error
	check := func(key string, rate float64) {
		if !(rate >= 0) || math.IsInf(rate, 1) { // the negated comparison also rejects NaN
			errs = append(errs, &InvalidError{Key: key, Value: rate, Reason: "must not be negative; 0 means no limit"})
		}
	}
	check(fieldRecords, l.RecordsPerSecond)
	check(fieldBytes, l.BytesPerSecond)
	return errors.Join(errs...)
}

// Settings are the pause state and the rate limits of a topic or a partition. A partition's settings apply in addition
// to its topic's. The zero value has no effect.
type Settings struct {
	Paused bool   `json:"paused"`
	Limits Limits `json:"limits"`
}

// TopicSettings holds the settings of a topic and its partitions. The zero value has no effect. Clone a shared Topic
// before modifying it.
type TopicSettings struct {
	Settings

	Partitions map[int32]Settings `json:"partitions,omitempty"` // only partitions with their own settings
	Digests    Digests            `json:"digests,omitempty"`    // only under a key that is not a topic name
}

// IsPaused reports whether a partition or its topic is paused.
func (t TopicSettings) IsPaused(partition int32) bool {
	return t.Paused || t.Partitions[partition].Paused
}

// IsZero reports whether neither the topic nor any of its partitions has settings.
func (t TopicSettings) IsZero() bool {
	return t.Settings == Settings{} && len(t.Partitions)+len(t.Digests) == 0
}

// Equal reports whether t and u have the same settings.
func (t TopicSettings) Equal(u TopicSettings) bool {
	return t.Settings == u.Settings && maps.Equal(t.Partitions, u.Partitions) && maps.Equal(t.Digests, u.Digests)
}

// Clone returns a deep copy.
func (t TopicSettings) Clone() TopicSettings {
	t.Partitions = maps.Clone(t.Partitions)
	t.Digests = maps.Clone(t.Digests)
	return t
}

// Set replaces the settings of a partition; the zero value removes them. It modifies t, so clone a shared Topic first.
func (t *TopicSettings) Set(partition int32, s Settings) {
	if s == (Settings{}) {
		delete(t.Partitions, partition)
		return
	}
	if t.Partitions == nil {
		t.Partitions = map[int32]Settings{}
	}
	t.Partitions[partition] = s
}

// Pause pauses or resumes one partition and keeps its rate limits. It modifies t, so clone a shared Topic first.
func (t *TopicSettings) Pause(partition int32, on bool) {
	t.Set(partition, Settings{Paused: on, Limits: t.Partitions[partition].Limits})
}

// Validate returns an *InvalidError for each invalid value.
func (t TopicSettings) Validate() error {
	errs := []error{t.Limits.Validate()}
	for p, s := range t.Partitions {
		if p < 0 {
			errs = append(errs, &InvalidError{Key: "partition", Value: p, Reason: "must not be negative"})
		}
		if err := s.Limits.Validate(); err != nil {
			errs = append(errs, fmt.Errorf("partition %d: %w", p, err))
		}
	}
	return errors.Join(errs...)
}

// The field names of stored settings. A ZNRecord's simple fields hold the topic's settings, and its map fields hold
// those of the partitions, keyed by partition number. Unknown fields are preserved.
const (
	fieldPaused  = "paused"
	fieldRecords = "records_per_second"
	fieldBytes   = "bytes_per_second"
	fieldDigests = "digests" // a map field
)

// Write stores the settings in the simple and map fields of a ZNRecord. Zero values are omitted.
func (t TopicSettings) Write(simple map[string]string, parts map[string]map[string]string) {
	t.write(simple)
	delete(parts, fieldDigests)
	if len(t.Digests) > 0 {
		parts[fieldDigests] = t.Digests
	}
	for name, fields := range parts {
		if _, ok := parseNumber(name); ok {
			Settings{}.write(fields)
			if len(fields) == 0 {
				delete(parts, name)
			}
		}
	}

	for p, s := range t.Partitions {
		name := strconv.Itoa(int(p))
		if parts[name] == nil {
			parts[name] = map[string]string{}
		}
		s.write(parts[name])
	}
}

func (s Settings) write(fields map[string]string) {
	put := func(key, value string, set bool) {
		delete(fields, key)
		if set {
			fields[key] = value
		}
	}
	put(fieldPaused, "true", s.Paused)
	put(fieldRecords, formatRate(s.Limits.RecordsPerSecond), s.Limits.RecordsPerSecond > 0)
	put(fieldBytes, formatRate(s.Limits.BytesPerSecond), s.Limits.BytesPerSecond > 0)
}

func formatRate(rate float64) string { return strconv.FormatFloat(rate, 'f', -1, 64) }

// ReadTopicSettings parses the fields that Write has stored. The error lists all invalid fields.
func ReadTopicSettings(simple map[string]string, parts map[string]map[string]string) (TopicSettings, error) {
	settings := TopicSettings{Digests: parts[fieldDigests]}
	var errs []error
	var err error
	if settings.Settings, err = readSettings(simple); err != nil {
		errs = append(errs, err)
	}

	for name, fields := range parts {
		p, ok := parseNumber(name)
		if !ok {
			continue // another program has written this field
		}
		s, err := readSettings(fields)
		if err != nil {
			errs = append(errs, fmt.Errorf("partition %d: %w", p, err))
		}
		settings.Set(p, s)
	}
	return settings, errors.Join(errs...)
}

func readSettings(fields map[string]string) (Settings, error) {
	var settings Settings
	var errs []error
	if text, ok := fields[fieldPaused]; ok {
		var err error
		if settings.Paused, err = strconv.ParseBool(text); err != nil {
			errs = append(errs, &InvalidError{Key: fieldPaused, Value: text, Reason: "must be true or false"})
		}
	}

	rate := func(key string, into *float64) {
		text, ok := fields[key]
		if !ok {
			return
		}
		n, err := strconv.ParseFloat(text, 64)
		if err != nil {
			errs = append(errs, &InvalidError{Key: key, Value: text, Reason: "must be a number; 0 means no limit"})
			return
		}
		*into = n
	}
	rate(fieldRecords, &settings.Limits.RecordsPerSecond)
	rate(fieldBytes, &settings.Limits.BytesPerSecond)
	errs = append(errs, settings.Limits.Validate())
	return settings, errors.Join(errs...)
}

// parseNumber parses a map field name as a partition number. It returns false for any other name.
func parseNumber(name string) (int32, bool) {
	n, err := strconv.ParseInt(name, 10, 32)
	return int32(n), err == nil && n >= 0 && strconv.FormatInt(n, 10) == name
}
