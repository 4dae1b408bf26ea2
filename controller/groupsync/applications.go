package groupsync

import (
	"context"
	"encoding/base64"
	"encoding/binary"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/causeway-mirror/causeway/internal/kafka/groups"
	"github.com/causeway-mirror/causeway/internal/selection"
	"github.com/causeway-mirror/causeway/internal/status"
)

// application describes a group that writes the results of its records to other topics.
type application struct {
	streams bool             // it is a Kafka Streams application
	named   []*regexp.Regexp // its topic patterns in route.sync.groups.outputs
	// The sorted source topics that it writes. The route mirrors the outputs, or will after its next discovery.
	outputs, unmirrored []string
}

func (a *application) stateful() bool { return a.streams || len(a.named) > 0 }

// isStreamsMetadata reports whether Kafka Streams has written the metadata string of an offset. The string is in base64,
// and has a version, the stream time, and in version 2 a map from names to the times up to which results were emitted
// (KIP-825). It has no offsets, so it is valid on any cluster.
func isStreamsMetadata(metadata string) bool {
	const header, number, length = 9, 8, 4
	data, err := base64.StdEncoding.DecodeString(metadata)
	if err != nil || len(data) < header || data[0] != 1 && data[0] != 2 {
		return false
	} else if len(data) == header {
		return true
	}
	rest := data[min(len(data), header+length):] // the entries follow their count
	for len(rest) >= length {
		size := length + int(binary.BigEndian.Uint32(rest)) + number
		if size > len(rest) {
			return false
		}
		rest = rest[size:]
	}
	return data[0] == 2 && len(data) >= header+length && len(rest) == 0
}

// ownerOf returns the Kafka Streams application that has created an internal topic, or "". The name of such a topic starts
// with the application.id, which is also the name of the group. The longest match wins, because "app" and "app-v2" may both exist.
func ownerOf(topic string, isGroup func(name string) bool) string {
	if !groups.IsRepartition(topic) && !strings.HasSuffix(topic, "-changelog") {
		return ""
	}
	for end := strings.LastIndexByte(topic, '-'); end > 0; end = strings.LastIndexByte(topic[:end], '-') {
		if isGroup(topic[:end]) {
			return topic[:end]
		}
	}
	return ""
}

// surveyInterval is how often the producers of the topics that the route does not mirror are read. They matter only for
// the verdict, and the source may deny these requests.
const surveyInterval = time.Minute

// findApplications sets the application of each group. It returns an error if the topics of the source cannot be listed.
//
// Kafka does not store which topics an application writes. A Streams thread writes its internal topics and its outputs with
// one producer, so a topic is an output if it shares a producer ID with an internal topic.
func (r *round) findApplications(ctx context.Context) error {
	survey := r.start.Sub(r.term.surveyed) >= surveyInterval
	due := false
	for _, name := range r.names {
		m, read := r.term.groups[name], r.source.offsets[name].Offsets
		m.streams = m.streams || r.source.listing.Groups[name].ProtocolType == "streams" || hasStreamsMetadata(read)
		due = due || m.commits == nil && len(read) > 0 || m.stateful() && (survey || !m.results.released.has(read))
	}
	if !due || r.source.err != nil {
		return nil
	}
	topics, err := r.deps.Source.TopicNames(ctx)
	if err != nil {
		return err
	}
	topics = slices.DeleteFunc(topics, selection.Internal) // a transactional producer also writes __consumer_offsets
	owners, selected := map[string]string{}, r.deps.Mirror.Selected(topics)
	for _, topic := range topics {
		owner := ownerOf(topic, func(name string) bool { _, listed := r.source.listing.Groups[name]; return listed })
		if m := r.term.groups[owner]; m != nil {
			owners[topic], m.streams = owner, true
		}
	}
	var writers map[string]map[string]bool
	if len(owners) > 0 {
		r.readLoopMarkers(ctx)
		writers = r.findWriters(ctx, owners, slices.DeleteFunc(slices.Clone(topics), func(topic string) bool {
			return !survey && !selected[topic] && owners[topic] == ""
		}))
	}
	for _, name := range r.names {
		if m := r.term.groups[name]; m.stateful() {
			r.setOutputs(name, topics, selected, func(topic string) bool { return owners[topic] == name || writers[topic][name] })
		}
	}
	if survey {
		r.term.surveyed = r.start
	}
	return nil
}

func hasStreamsMetadata(read groups.Offsets) bool {
	for _, c := range read {
		if c.Metadata != "" && isStreamsMetadata(c.Metadata) {
			return true
		}
	}
	return false
}

// findWriters returns, by topic, the applications whose producers have written it. owners holds the internal topics.
func (r *round) findWriters(ctx context.Context, owners map[string]string, topics []string) map[string]map[string]bool {
	producers, applications := r.deps.Source.Producers(ctx, topics), map[int64]string{}
	for topic, owner := range owners {
		for _, id := range producers[topic] {
			applications[id] = owner
		}
	}
	for _, m := range r.term.loops { // a route writes all of its topics with one producer ID
		for i := range m.Hops {
			for _, id := range m.Hops[i].Producers {
				delete(applications, id)
			}
		}
	}
	writers := map[string]map[string]bool{}
	for topic, ids := range producers {
		writers[topic] = map[string]bool{}
		for _, id := range ids {
			writers[topic][applications[id]] = true
		}
	}
	return writers
}

// setOutputs sets the topics that an application writes. A topic stays an output after its producer IDs have expired.
func (r *round) setOutputs(name string, topics []string, selected map[string]bool, found func(topic string) bool) {
	m := r.term.groups[name]
	known := slices.Concat(m.outputs, m.unmirrored)
	m.outputs, m.unmirrored = nil, nil
	for _, topic := range topics {
		switch named := slices.ContainsFunc(m.named, func(re *regexp.Regexp) bool { return re.MatchString(topic) }); {
		case !found(topic) && !named && !slices.Contains(known, topic), r.cutovers.Settled[topic]:
		case selected[topic] || r.cutovers.Promoted[topic]: // a failover of only the output may have left results behind
			m.outputs = append(m.outputs, topic)
		default:
			m.unmirrored = append(m.unmirrored, topic)
		}
	}
}

// conditions returns what a cutover means for the application.
func (a *application) conditions(group string) (all []status.Condition) {
	if !a.stateful() {
		return nil
	}
	writes := "no mirrored topic that is known"
	if len(a.outputs) > 0 {
		writes = strings.Join(a.outputs, ", ")
	}
	message := fmt.Sprintf("group %s writes %s", group, writes)
	if a.streams {
		message = fmt.Sprintf("Kafka Streams application %s writes %s", group, writes)
	}
	if len(a.unmirrored) > 0 {
		all = append(all, status.OutputsNotMirrored.Of(status.ScopeGroup, group, fmt.Sprintf("group %s writes %s", group, strings.Join(a.unmirrored, ", "))))
	}
	return append(all, status.StatefulApplication.Of(status.ScopeGroup, group, message))
}
