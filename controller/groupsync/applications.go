package groupsync

import (
	"cmp"
	"context"
	"encoding/base64"
	"encoding/binary"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/causeway-mirror/causeway/internal/kafka/groups"
	"github.com/causeway-mirror/causeway/internal/selection"
	"github.com/causeway-mirror/causeway/internal/status"
)

// application describes a group that writes the results of its records to other topics.
type application struct {
	streams bool     // it is a Kafka Streams application
	named   []string // its topic patterns in route.sync.groups.outputs
	// The sorted source topics that it writes. The route mirrors the outputs, or will after its next discovery.
	outputs, unmirrored []string
	renamed             []string // the internal topics that have another name on the target, where the application would not use them
	// selected is the result of Mirror.Selected for outputs and unmirrored, as of the time when they were set.
	selected map[string]string
	// suspected holds the mirrored topics that it does not read, if it has no internal topic from which its outputs can
	// be found.
	suspected []string
	unknown   string // why it probably writes other topics too; empty if nothing suggests that
}

func (a *application) stateful() bool { return a.streams || len(a.named) > 0 }

// outputsChanged reports whether the selection or a cutover has changed what the route does with a topic that an
// application writes. An idle application would otherwise keep its conditions until the next survey.
func (r *round) outputsChanged(a *application) bool {
	written := slices.Concat(a.outputs, a.unmirrored)
	if len(written) == 0 || r.cutoversErr != nil {
		return false
	}
	selected := r.deps.Mirror.Selected(written)
	outputs := slices.DeleteFunc(written, func(topic string) bool { return !r.waitsForOutput(topic, selected) })
	return !maps.Equal(a.selected, selected) || !slices.Equal(a.outputs, outputs)
}

// waitsForOutput reports whether commits wait for the results in a topic. selected is the result of Mirror.Selected.
//
// A failover of only the output may have left results on the source. A rebuild stops an output only for a while, and the
// commits must wait until the target has the results again.
func (r *round) waitsForOutput(topic string, selected map[string]string) bool {
	_, mirrored := selected[topic]
	return mirrored || r.cutovers.Resuming[topic] || r.cutovers.Promoted[topic] && !r.cutovers.Settled[topic]
}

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

// ownerOf returns the Kafka Streams application that has created an internal topic, or "". The groups "app" and
// "app-v2" may both exist, so the longest name wins, unless only a shorter one is known to be a Streams application.
func (r *round) ownerOf(ctx context.Context, topic string) string {
	names := slices.DeleteFunc(groups.StreamsGroups(topic), func(name string) bool {
		_, listed := r.source.listing.Groups[name]
		return !listed
	})
	if len(names) == 0 {
		return ""
	}
	for _, name := range slices.Backward(names) {
		fetched, selected := r.source.offsets[name]
		if !selected && len(names) > 1 {
			fetched = r.deps.Source.Fetch(ctx, []string{name})[name]
		}
		if r.isStreams(name, fetched.Offsets) {
			return name
		}
	}
	return names[len(names)-1]
}

func (r *round) isStreams(group string, read groups.Offsets) bool {
	for _, c := range read {
		if c.Metadata != "" && isStreamsMetadata(c.Metadata) {
			return true
		}
	}
	return r.source.listing.Groups[group].ProtocolType == "streams"
}

// surveyInterval is how often scheduled rounds read the producers of the topics that the route does not mirror. They
// matter only for the verdict, and the source may deny these requests.
const surveyInterval = time.Minute

// findApplications sets the application of each group. It returns an error if their outputs may be incomplete.
//
// Kafka does not store which topics an application writes. A Streams thread writes its internal topics and its outputs
// with one producer, so a topic is an output if it shares a producer ID with an internal topic.
func (r *round) findApplications(ctx context.Context) error {
	survey := !r.req.scheduled || r.start.Sub(r.term.surveyed) >= surveyInterval
	due := false
	for _, name := range r.names {
		m := r.term.groups[name]
		read := r.source.offsets[name].Offsets
		m.streams = m.streams || r.isStreams(name, read)
		due = due || m.commits == nil && len(read) > 0 || m.stateful() && (survey || !m.results.safe.has(read))
		due = due || r.outputsChanged(&m.application)
	}

	if !due || r.source.err != nil {
		return r.source.err
	}
	topics, err := r.deps.Source.TopicNames(ctx)
	if err != nil {
		return err
	}

	topics = slices.DeleteFunc(topics, selection.Internal) // a transactional producer also writes __consumer_offsets
	owners := map[string]string{}
	selected := r.deps.Mirror.Selected(topics)
	for _, topic := range topics {
		if owner := r.ownerOf(ctx, topic); r.term.groups[owner] != nil {
			owners[topic] = owner
			r.term.groups[owner].streams = true
		}
	}

	if len(owners) > 0 {
		err = r.readProducers(ctx, topics, survey, func(topic string) bool {
			_, mirrored := selected[topic]
			return mirrored || owners[topic] != ""
		})
	}
	for _, name := range r.names {
		if m := r.term.groups[name]; m.stateful() {
			own := r.producersOf(name, owners)
			r.setOutputs(name, topics, selected, func(topic string) bool {
				return owners[topic] == name || slices.ContainsFunc(r.term.producers[topic], func(id int64) bool {
					return own[id]
				})
			})
			r.checkInternalTopics(name, selected, owners)
		}
	}

	if survey {
		r.term.surveyed = r.start
	}
	return err
}

// readProducers updates term.producers for the needed topics, and in a survey for all topics. It returns an error if the
// producers of a needed topic have never been read, because any application may write that topic.
func (r *round) readProducers(ctx context.Context, topics []string, survey bool, needed func(topic string) bool) (err error) {
	t := r.term
	maps.DeleteFunc(t.producers, func(topic string, _ []int64) bool {
		_, exists := slices.BinarySearch(topics, topic)
		return !exists
	})
	topics = slices.DeleteFunc(slices.Clone(topics), func(topic string) bool { return !survey && !needed(topic) })
	found, failed := r.deps.Source.Producers(ctx, topics)
	for _, topic := range topics {
		_, known := t.producers[topic]
		if failed[topic] == nil {
			t.producers[topic] = found[topic]
		} else if !known && needed(topic) {
			err = cmp.Or(err, fmt.Errorf("read the producers of topic %s: %w", topic, failed[topic]))
		}
	}
	return err
}

// producersOf returns the producer IDs of an application. owners holds the internal topics. It omits an ID that has also
// written every input: that is a mirror from before a cutover, which has written unrelated topics too.
func (r *round) producersOf(name string, owners map[string]string) map[int64]bool {
	producers := r.term.producers
	own := map[int64]bool{}
	inputs := map[string]bool{}
	for p := range r.source.offsets[name].Offsets {
		if owners[p.Topic] != name && len(producers[p.Topic]) > 0 {
			inputs[p.Topic] = true
		}
	}
	for topic, owner := range owners {
		for i := 0; owner == name && i < len(producers[topic]); i++ {
			own[producers[topic][i]] = len(inputs) == 0
		}
	}
	for id := range own {
		for topic := range inputs {
			own[id] = own[id] || !slices.Contains(producers[topic], id)
		}
	}
	return own
}

// setOutputs sets the topics that an application writes. A topic stays an output after its producer IDs have expired.
func (r *round) setOutputs(name string, topics []string, selected map[string]string, found func(topic string) bool) {
	remembered := r.term.groups[name]
	known := slices.Concat(remembered.outputs, remembered.unmirrored)
	remembered.outputs = nil
	remembered.unmirrored = nil
	remembered.selected = map[string]string{}
	remembered.unknown = "it writes no topic that is known, apart from its internal topics"
	unmatched := ""
	for _, pattern := range remembered.named {
		named := selection.Matching(pattern, topics)
		known = append(known, named...)
		if len(named) == 0 {
			unmatched = fmt.Sprintf("the pattern %q in route.sync.groups.outputs matches no topic of the source", pattern)
		}
	}

	for _, topic := range topics {
		switch {
		case !found(topic) && !slices.Contains(known, topic):
			continue
		case r.waitsForOutput(topic, selected):
			remembered.outputs = append(remembered.outputs, topic)
		default:
			remembered.unmirrored = append(remembered.unmirrored, topic)
		}
		if target, mirrored := selected[topic]; mirrored {
			remembered.selected[topic] = target
		}
		if len(remembered.named) > 0 || !slices.Contains(groups.StreamsGroups(topic), name) {
			remembered.unknown = ""
		}
	}
	remembered.unknown = cmp.Or(unmatched, remembered.unknown)
}

// checkInternalTopics sets the fields renamed and suspected of an application. Call it after setOutputs.
func (r *round) checkInternalTopics(name string, selected, owners map[string]string) {
	remembered := r.term.groups[name]
	reads := map[string]bool{}
	remembered.renamed = slices.DeleteFunc(slices.Clone(remembered.outputs), func(topic string) bool {
		return owners[topic] != name || cmp.Or(selected[topic], topic) == topic
	})
	remembered.suspected = nil
	if len(remembered.named)+len(remembered.outputs)+len(remembered.unmirrored) > 0 {
		return
	}
	for p := range r.source.offsets[name].Offsets {
		reads[p.Topic] = true
	}
	remembered.suspected = slices.DeleteFunc(slices.Sorted(maps.Keys(selected)), func(topic string) bool {
		return reads[topic] || owners[topic] != ""
	})
	remembered.unknown = "it has no internal topic, so its commits wait for all mirrored topics that it does not read"
}

// conditions returns what a cutover means for the application.
func (a *application) conditions(group string) (all []status.Condition) {
	add := func(applies bool, code status.Code, text string) {
		subject := "group " + group
		if applies && a.stateful() {
			if a.streams {
				subject = "Kafka Streams application " + group
			}
			all = append(all, code.Of(status.ScopeGroup, group, subject+text))
		}
	}
	add(len(a.unmirrored) > 0, status.OutputsNotMirrored,
		" writes "+strings.Join(a.unmirrored, ", ")+", which this route does not mirror")
	add(len(a.renamed) > 0, status.InternalTopicsRenamed, " needs the same names for "+strings.Join(a.renamed, ", "))
	add(a.unknown != "", status.OutputsUnknown, ": "+a.unknown)
	add(true, status.StatefulApplication, " writes "+cmp.Or(strings.Join(a.outputs, ", "), "results"))
	return all
}
