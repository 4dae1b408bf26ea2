package coordination

import (
	"errors"
	"fmt"
	"maps"
	"strconv"
	"strings"

	"github.com/causeway-mirror/causeway/internal/format"
	"github.com/causeway-mirror/causeway/internal/route"
)

// snapshot is the immutable state of a route, computed from the route's records and the roster.
type snapshot struct {
	State

	roster   *roster
	leader   string                           // the session in the record keyLeader
	moved    bool                             // keyMoved is present
	sessions map[string]string                // by worker
	draining map[string]bool                  // by worker
	views    map[string]map[string]storedView // topic → worker, including workers that are gone
	resets   map[string]map[string][]int32    // topic → worker → partitions
	commands map[route.Partition]*storedCommand
	// holders is like State.Views, and also has the partitions in the state starting.
	holders map[string]Assignment
}

func emptySnapshot() *snapshot {
	return &snapshot{
		Topics:     map[string]Topic{},
		Unreadable: map[string]bool{},
		Workers:    map[string]Worker{},
		Views:      map[string]Assignment{},
		Balancing:  true,
		Excluded:   map[string]bool{},
		Pins:       map[route.Partition]string{},
		Settings:   map[string]route.TopicSettings{},
		roster:     &roster{},
		sessions:   map[string]string{},
		draining:   map[string]bool{},
		views:      map[string]map[string]storedView{},
		resets:     map[string]map[string][]int32{},
		commands:   map[route.Partition]*storedCommand{},
		holders:    map[string]Assignment{},
	}
}

// next returns the snapshot that results from changed records and a roster. The error lists the unreadable records;
// the snapshot is valid even then.
func (s *snapshot) next(changes map[string][]byte, members *roster) (*snapshot, error) {
	updated := *s
	updated.roster = members
	updated.Topics = maps.Clone(s.Topics)
	updated.Unreadable = maps.Clone(s.Unreadable)
	updated.Excluded = maps.Clone(s.Excluded)
	updated.Pins = maps.Clone(s.Pins)
	updated.Settings = maps.Clone(s.Settings)
	updated.Views = maps.Clone(s.Views)
	updated.sessions = maps.Clone(s.sessions)
	updated.draining = maps.Clone(s.draining)
	updated.commands = maps.Clone(s.commands)
	updated.views = maps.Clone(s.views)
	updated.resets = maps.Clone(s.resets)
	updated.holders = maps.Clone(s.holders)
	var errs []error
	stale := map[string]bool{} // the topics whose views must be computed again
	shared := singles{}
	for key, value := range changes {
		if err := updated.apply(key, value, stale, shared); err != nil {
			errs = append(errs, fmt.Errorf("record %s: %w", key, err))
		}
	}
	updated.Workers = make(map[string]Worker, len(updated.sessions))
	for id, session := range updated.sessions {
		updated.Workers[id] = Worker{ID: id, Live: members.has(session), Draining: updated.draining[id]}
	}
	for _, id := range updated.changedWorkers(s) {
		for topic, views := range updated.views {
			if _, ok := views[id]; ok {
				stale[topic] = true
			}
		}
	}
	for topic := range stale {
		updated.computeViews(topic, shared)
	}
	return &updated, errors.Join(errs...)
}

// changedWorkers lists the workers that have joined, left or changed their session since an older snapshot.
func (s *snapshot) changedWorkers(old *snapshot) (ids []string) {
	all := maps.Clone(old.sessions)
	maps.Copy(all, s.sessions)
	for id := range all {
		if s.sessions[id] != old.sessions[id] || s.Workers[id].Live != old.Workers[id].Live {
			ids = append(ids, id)
		}
	}
	return ids
}

// apply decodes one changed record. A nil value means that the record was deleted. It ignores keys that a newer release
// may have added.
func (s *snapshot) apply(key string, value []byte, stale map[string]bool, shared singles) error {
	kind, name := key, ""
	if i := strings.IndexByte(key, '/'); i >= 0 {
		kind = key[:i+1]
		name = key[i+1:]
	}
	topic, rest, _ := strings.Cut(name, "/")
	switch kind {
	case keyLeader:
		return format.Decode(value, &s.leader)
	case keyFrozen:
		s.Balancing = value == nil
	case keyMoved:
		s.moved = value != nil
	case keyTopic:
		return s.applyTopic(name, value, shared)
	case keySettings:
		return s.applySettings(name, value)
	case keyExcluded:
		return decodeInto(s.Excluded, name, value)
	case keyDraining:
		return decodeInto(s.draining, name, value)
	case keyPins:
		return s.applyPins(name, value)
	case keyWorker:
		var w storedWorker
		delete(s.sessions, name)
		if value == nil {
			return nil
		}
		err := format.Decode(value, &w)
		s.sessions[name] = w.Session
		return err
	case keyCommand:
		n, err := strconv.ParseInt(rest, 10, 32)
		if err != nil {
			return err
		}
		return decodeInto(s.commands, route.Partition{Topic: topic, Partition: int32(n)}, value)
	case keyView:
		stale[topic] = true
		return decodeNested(s.views, topic, rest, value)
	case keyReset:
		return decodeNested(s.resets, topic, rest, value)
	}
	return nil
}

func (s *snapshot) applyTopic(name string, value []byte, shared singles) error {
	delete(s.Topics, name)
	delete(s.Unreadable, name)
	if value == nil {
		return nil
	}
	var stored storedTopic
	err := format.Decode(value, &stored)
	topic, invalid := stored.topic(name, shared)
	if err = errors.Join(err, invalid); err != nil {
		s.Unreadable[name] = true
		return err
	}
	s.Topics[name] = topic
	return nil
}

// applySettings pauses a topic whose settings are unreadable, because those settings may have paused it.
func (s *snapshot) applySettings(topic string, value []byte) error {
	paused := route.TopicSettings{Paused: true}
	if err := decodeInto(s.Settings, topic, value); err != nil {
		s.Settings[topic] = paused
		return err
	}
	if err := s.Settings[topic].Validate(); err != nil {
		s.Settings[topic] = paused
		return err
	}
	return nil
}

func (s *snapshot) applyPins(topic string, value []byte) error {
	maps.DeleteFunc(s.Pins, func(p route.Partition, _ string) bool { return p.Topic == topic })
	if value == nil {
		return nil
	}
	var pins map[int32]string
	err := format.Decode(value, &pins)
	for n, worker := range pins {
		s.Pins[route.Partition{Topic: topic, Partition: n}] = worker
	}
	return err
}

// computeViews combines the states that the live workers report for a topic.
func (s *snapshot) computeViews(topic string, shared singles) {
	holders := Assignment{}
	intents := map[string][]int32{}
	for worker, stored := range s.views[topic] {
		if s.Workers[worker].Live && stored.Session == s.sessions[worker] {
			shared.addStates(holders, worker, stored.States)
			if partitions := stored.States[starting]; len(partitions) > 0 {
				intents[worker] = partitions
			}
		}
	}
	view := holders
	if len(intents) > 0 {
		view = maps.Clone(holders)
	}
	for worker, partitions := range intents { // the controller sees a starting partition as Offline
		shared.addStates(view, worker, map[string][]int32{Offline: partitions})
	}
	s.holders[topic] = holders
	s.Views[topic] = view
	if len(holders) == 0 {
		delete(s.holders, topic)
		delete(s.Views, topic)
	}
}

// decodeInto sets or deletes one entry of a map. An unreadable value deletes the entry.
func decodeInto[K comparable, V any](into map[K]V, key K, value []byte) error {
	delete(into, key)
	if value == nil {
		return nil
	}
	var decoded V
	if err := format.Decode(value, &decoded); err != nil {
		return err
	}
	into[key] = decoded
	return nil
}

// decodeNested is like decodeInto for a map of maps. It copies the inner map, which older snapshots share.
func decodeNested[V any](into map[string]map[string]V, outer, inner string, value []byte) error {
	entries := map[string]V{}
	maps.Copy(entries, into[outer])
	err := decodeInto(entries, inner, value)
	into[outer] = entries
	if len(entries) == 0 {
		delete(into, outer)
	}
	return err
}
