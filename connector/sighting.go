package connector

import (
	"fmt"
	"maps"
	"sync"

	"github.com/causeway-mirror/causeway/internal/kafka/wire"
	"github.com/causeway-mirror/causeway/internal/route"
)

// sighting is a target topic as it was seen at one time. It is not changed.
type sighting struct {
	id         route.TopicID
	partitions int32
	configs    map[string]string // nil when they could not be read
}

func sight(t wire.TopicMetadata, configs map[string]string) sighting {
	return sighting{id: t.ID, partitions: int32(len(t.Partitions)), configs: configs}
}

// timestampType is the topic's setting for whose time its records show (Kafka).
const timestampType = "message.timestamp.type"

// keepsTimes says that a topic with this configuration shows the times that records come with.
func keepsTimes(configs map[string]string) bool { return configs[timestampType] != "LogAppendTime" }

// watchedConfigs are the settings of a target topic that decide what it takes, or what becomes of it there.
func watchedConfigs() []string {
	return []string{timestampType, "cleanup.policy", "compression.type", maxMessage, "segment.bytes"}
}

// sightings remembers how target topics were seen last, so that a change is told once, whatever becomes of their lanes.
type sightings struct {
	mu     sync.Mutex // guards what follows, by target topic
	last   map[string]sighting
	raised map[string]string // the limit that we have asked for ourselves, which has an event of its own
}

func newSightings() *sightings {
	return &sightings{last: map[string]sighting{}, raised: map[string]string{}}
}

// begin notes a topic unless it is known: a partition that starts between two looks must not hide a change.
func (s *sightings) begin(topic string, now sighting) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if was, known := s.last[topic]; !known || was.id != now.id {
		s.last[topic] = now
	}
}

// raise notes that we set a topic's max.message.bytes.
func (s *sightings) raise(topic, to string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.raised[topic] = to
}

// keep forgets all topics but these.
func (s *sightings) keep(topics map[string][]*partition) {
	s.mu.Lock()
	defer s.mu.Unlock()
	maps.DeleteFunc(s.last, func(topic string, _ sighting) bool { return topics[topic] == nil })
	maps.DeleteFunc(s.raised, func(topic, _ string) bool { return topics[topic] == nil })
}

// note gives the settings that have changed since a topic was seen last, and how many partitions it had then.
func (s *sightings) note(topic string, now sighting) (changes []string, had int32) {
	s.mu.Lock()
	defer s.mu.Unlock()
	was, known := s.last[topic]
	if !known || differ(was.id, now.id) { // one that was made anew is told by its lanes, as an error
		return nil, now.partitions
	}
	now.partitions = max(now.partitions, was.partitions) // topics don't shrink, but a broker may be behind
	if now.configs == nil {
		now.configs = was.configs
	}
	s.last[topic] = now
	for _, key := range watchedConfigs() {
		switch from, to := was.configs[key], now.configs[key]; {
		case from == "" || from == to:
		case key == maxMessage && to == s.raised[topic]:
			delete(s.raised, topic)
		default:
			changes = append(changes, fmt.Sprintf("%s is %s instead of %s", key, to, from))
		}
	}
	return changes, was.partitions
}
