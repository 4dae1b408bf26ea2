package handler

import (
	"errors"
	"maps"
	"regexp"
	"slices"

	"github.com/causeway-mirror/causeway/internal/kafka/batch"
)

// transform inspects one record and may modify it. It must be deterministic, because producer sequence numbers count
// only the records that are kept. If the partition moves, the new worker must keep exactly the same records.
//
// A transform is called concurrently and must not retain the record. It may replace the record's slices and append
// headers, but must not write into the slices, which belong to the decoder. An error halts the partition.
type transform = func(r *batch.Record) (batch.Verdict, error)

// newTransform returns the function that filters a record and then adds the headers.
func newTransform(keep *filter, headers []batch.Header) transform {
	return func(r *batch.Record) (batch.Verdict, error) {
		switch {
		case keep.drops(r):
			return batch.Drop, nil
		case len(headers) == 0:
			return batch.Keep, nil
		}
		r.Headers = append(r.Headers, headers...)
		return batch.Changed, nil
	}
}

// filter keeps the records that match all of its conditions.
type filter struct {
	headerName     string
	header, key    *regexp.Regexp // nil: no condition
	dropTombstones bool
}

func newFilter(configKey string, cfg FilterConfig) (*filter, error) {
	compiled := &filter{dropTombstones: cfg.Tombstones == DropTombstones}
	var errs []error
	pattern := func(key, text string) *regexp.Regexp {
		if text == "" {
			errs = append(errs, &ConfigError{Key: configKey + "." + key + ".matches", Reason: "is empty"})
		}
		r, err := regexp.Compile(text)
		if err != nil {
			errs = append(errs, &ConfigError{
				Key:    configKey + "." + key + ".matches",
				Value:  text,
				Reason: "is not a valid RE2 expression",
				Err:    err,
			})
		}
		return r
	}
	if cfg.Header != nil {
		compiled.headerName = cfg.Header.Name
		compiled.header = pattern("header", cfg.Header.Matches)
		if cfg.Header.Name == "" {
			errs = append(errs, &ConfigError{Key: configKey + ".header.name", Reason: "is empty"})
		}
	}
	if cfg.Key != nil {
		compiled.key = pattern("key", cfg.Key.Matches)
	}
	switch cfg.Tombstones {
	case "", KeepTombstones, DropTombstones:
	default:
		errs = append(errs, &ConfigError{
			Key:    configKey + ".tombstones",
			Value:  cfg.Tombstones,
			Reason: "must be " + KeepTombstones + " or " + DropTombstones,
		})
	}

	if cfg.Header == nil && cfg.Key == nil && cfg.Tombstones != DropTombstones {
		errs = append(errs, &ConfigError{
			Key:    configKey,
			Reason: "must set \"header\" or \"key\", or set \"tombstones\" to " + DropTombstones,
		})
	}
	return compiled, errors.Join(errs...)
}

// drops reports whether a record does not match the filter. The zero filter drops no record.
func (f *filter) drops(r *batch.Record) bool {
	tombstone := r.Value == nil
	if tombstone && f.dropTombstones {
		return true
	}
	if f.key != nil && (r.Key == nil || !f.key.Match(r.Key)) {
		return true
	}
	return f.header != nil && !tombstone && !slices.ContainsFunc(r.Headers, f.matches)
}

func (f *filter) matches(h batch.Header) bool {
	return h.Key == f.headerName && f.header.Match(h.Value)
}

func validateHeaders(configKey string, values map[string]string) error {
	if len(values) == 0 {
		return &ConfigError{Key: configKey, Reason: "is empty"}
	}
	if _, found := values[""]; found {
		return &ConfigError{Key: configKey, Reason: "has a header with an empty name"}
	}
	return nil
}

// headers returns the headers to append after each record's own headers, in the order of their names. c may be nil.
func (c *TransformConfig) headers() (headers []batch.Header) {
	if c == nil {
		return nil
	}
	for _, name := range slices.Sorted(maps.Keys(c.AddHeaders)) {
		headers = append(headers, batch.Header{Key: name, Value: []byte(c.AddHeaders[name])})
	}
	return headers
}
