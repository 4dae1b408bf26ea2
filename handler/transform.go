package handler

import (
	"errors"
	"maps"
	"regexp"
	"slices"

	"github.com/causeway-mirror/causeway/internal/kafka/batch"
)

// Transform inspects one record and may modify it. It must be deterministic, because producer sequence numbers count
// only the records that are kept. If the partition moves, the new worker must keep exactly the same records.
//
// Transform is called concurrently and must not retain the record. It may replace the record's slices and append
// headers, but must not write into the slices, which belong to the decoder. An error halts the partition.
type Transform interface {
	Transform(r *batch.Record) (batch.Verdict, error)
}

// compile validates a topic's configuration and builds its chain of transforms. configKey identifies the topic in
// errors.
func compile(configKey string, cfg TopicConfig) ([]Transform, error) {
	var chain []Transform
	var errs []error
	if cfg.Filter != nil {
		f, err := newFilter(configKey+".filter", *cfg.Filter)
		chain, errs = append(chain, f), append(errs, err)
	}
	if cfg.Transform != nil {
		a, err := newAddHeaders(configKey+".transform.add_headers", cfg.Transform.AddHeaders)
		chain, errs = append(chain, a), append(errs, err)
	}
	if err := errors.Join(errs...); err != nil {
		return nil, err
	}
	return chain, nil
}

// filter keeps the records that match all of its conditions.
type filter struct {
	headerName     string
	header, key    *regexp.Regexp // nil: no condition
	dropTombstones bool
}

func newFilter(configKey string, cfg FilterConfig) (*filter, error) {
	f := &filter{dropTombstones: cfg.Tombstones == DropTombstones}
	var errs []error
	pattern := func(key, text string) *regexp.Regexp {
		if text == "" {
			errs = append(errs, &ConfigError{Key: configKey + "." + key + ".matches", Reason: "is empty"})
		}
		r, err := regexp.Compile(text)
		if err != nil {
			errs = append(errs, &ConfigError{Key: configKey + "." + key + ".matches", Value: text, Reason: "is not a valid RE2 expression", Err: err})
		}
		return r
	}
	if cfg.Header != nil {
		f.headerName, f.header = cfg.Header.Name, pattern("header", cfg.Header.Matches)
		if cfg.Header.Name == "" {
			errs = append(errs, &ConfigError{Key: configKey + ".header.name", Reason: "is empty"})
		}
	}
	if cfg.Key != nil {
		f.key = pattern("key", cfg.Key.Matches)
	}
	switch cfg.Tombstones {
	case "", KeepTombstones, DropTombstones:
	default:
		errs = append(errs, &ConfigError{Key: configKey + ".tombstones", Value: cfg.Tombstones, Reason: "must be " + KeepTombstones + " or " + DropTombstones})
	}
	if cfg.Header == nil && cfg.Key == nil && cfg.Tombstones != DropTombstones {
		errs = append(errs, &ConfigError{Key: configKey, Reason: "must set \"header\" or \"key\", or set \"tombstones\" to " + DropTombstones})
	}
	return f, errors.Join(errs...)
}

// Transform drops the record if it does not match the filter.
func (f *filter) Transform(r *batch.Record) (batch.Verdict, error) {
	tombstone := r.Value == nil
	switch {
	case tombstone && f.dropTombstones,
		f.key != nil && (r.Key == nil || !f.key.Match(r.Key)),
		f.header != nil && !tombstone && !slices.ContainsFunc(r.Headers, f.matches):
		return batch.Drop, nil
	}
	return batch.Keep, nil
}

func (f *filter) matches(h batch.Header) bool {
	return h.Key == f.headerName && f.header.Match(h.Value)
}

// addHeaders appends constant headers.
type addHeaders struct{ headers []batch.Header }

func newAddHeaders(configKey string, headers map[string]string) (*addHeaders, error) {
	a := &addHeaders{}
	for _, name := range slices.Sorted(maps.Keys(headers)) {
		if name == "" {
			return a, &ConfigError{Key: configKey, Reason: "has a header with an empty name"}
		}
		a.headers = append(a.headers, batch.Header{Key: name, Value: []byte(headers[name])})
	}
	if len(headers) == 0 {
		return a, &ConfigError{Key: configKey, Reason: "is empty"}
	}
	return a, nil
}

// Transform appends the configured headers after the record's own headers.
func (a *addHeaders) Transform(r *batch.Record) (batch.Verdict, error) {
	r.Headers = append(r.Headers, a.headers...)
	return batch.Changed, nil
}

// chained runs transforms until one drops the record.
func chained(chain []Transform) func(*batch.Record) (batch.Verdict, error) {
	return func(r *batch.Record) (batch.Verdict, error) {
		verdict := batch.Keep
		for _, t := range chain {
			v, err := t.Transform(r)
			if err != nil || v == batch.Drop {
				return batch.Drop, err
			}
			verdict = max(verdict, v)
		}
		return verdict, nil
	}
}
