package schemasync

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/causeway-mirror/causeway/controller/schemasync/sample"
	"github.com/causeway-mirror/causeway/internal/status"
)

// This file selects the subjects that the records of the topics use, whatever their naming strategy.

const (
	// firstSampleTimeout is how long a round waits for the sample of a new topic. Without it, the round could reserve IDs in a
	// target that conflicts with the topic's records.
	firstSampleTimeout = 10 * time.Second
	// tailSampleTimeout is how long a cutover waits for the newest records, possibly with paused clients.
	tailSampleTimeout = 2 * time.Second
)

// Sampler finds the schema IDs in the records of the source's topics. sample.Sampler documents the methods.
type Sampler interface {
	Run(ctx context.Context, changed func())
	Track(topics []string) (added []string)
	Refresh(ctx context.Context, topics []string)
	Topics() map[string]sample.Topic
}

// samples has the sample of each topic.
type samples map[string]sample.Topic

// takeSamples must precede the read of the source registry, because a producer registers a schema before it writes a record.
func takeSamples(ctx context.Context, sampler Sampler, mirrored map[string]string) samples {
	ctx, cancel := context.WithTimeout(ctx, firstSampleTimeout)
	defer cancel()
	added := sampler.Track(slices.Collect(maps.Keys(mirrored)))
	sampler.Refresh(ctx, added)
	return sampler.Topics()
}

// refreshSamples leaves half of the caller's time to the round that follows. The earlier samples count if the time is too short.
func refreshSamples(ctx context.Context, sampler Sampler, topics []string, thorough bool) {
	timeout := tailSampleTimeout
	if thorough {
		timeout = firstSampleTimeout
	}
	if deadline, limited := ctx.Deadline(); limited {
		timeout = min(timeout, time.Until(deadline)/2)
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	sampler.Refresh(ctx, topics)
}

// unknown returns a condition for each topic whose records may use any schema.
func (s samples) unknown() (all []status.Condition) {
	for _, topic := range slices.Sorted(maps.Keys(s)) {
		if s[topic].Sampled {
			continue
		}
		message := "the schema IDs in the records are not known yet"
		if err := s[topic].Err; err != nil {
			message += ": " + err.Error()
		}
		all = append(all, status.SchemasNotCompared.Of(status.ScopeTopic, topic, message))
	}
	return all
}

// byContext divides the IDs among the contexts of the source, of which the first is the main one. It drops the IDs that no
// context has, because they are other binary data.
//
// A record does not name its context. An ID belongs to the contexts in which the topic has a subject, or else to the main
// context, or else to any other context that has it.
func (s samples) byContext(contexts []*snapshot) []samples {
	homes := map[string][]int{}
	everywhere := make([]int, len(contexts))
	divided := make([]samples, len(contexts))
	for i, content := range contexts {
		everywhere[i] = i
		divided[i] = samples{}
		if len(contexts) > 1 {
			for topic := range subjectsByTopic(content) {
				homes[topic] = append(homes[topic], i)
			}
		}
	}

	owners := func(topic string, id int32) []int {
		lacksID := func(i int) bool { return contexts[i].withID(int(id)) == nil }
		for _, preferred := range [][]int{homes[topic], everywhere[:1], everywhere} {
			if found := slices.DeleteFunc(slices.Clone(preferred), lacksID); len(found) > 0 {
				return found
			}
		}
		return nil
	}
	for topic, found := range s {
		certain := divide(found.Certain, len(contexts), func(id int32) []int { return owners(topic, id) })
		ambiguous := divide(found.Ambiguous, len(contexts), func(id int32) []int { return owners(topic, id) })
		for i := range contexts {
			if len(certain[i])+len(ambiguous[i]) > 0 {
				divided[i][topic] = sample.Topic{Certain: certain[i], Ambiguous: ambiguous[i], Partial: found.Partial}
			}
		}
	}
	return divided
}

// divide returns the IDs of each context.
func divide(ids []int32, contexts int, owners func(id int32) []int) [][]int32 {
	parts := make([][]int32, contexts)
	for _, id := range ids {
		for _, i := range owners(id) {
			parts[i] = append(parts[i], id)
		}
	}
	return parts
}

// maxPlausibleID separates the IDs of most registries from binary data. A timestamp in milliseconds looks like a higher ID.
const maxPlausibleID = 100_000

// unexplained returns a condition if some records seem to have schema IDs, but the source knows no sampled ID. divided is the
// result of byContext.
func (s samples) unexplained(divided []samples) []status.Condition {
	if slices.ContainsFunc(divided, func(known samples) bool { return len(known) > 0 }) {
		return nil
	}
	for _, topic := range slices.Sorted(maps.Keys(s)) {
		if ids := s[topic].Certain; len(ids) > 0 && ids[0] <= maxPlausibleID {
			return []status.Condition{status.WrongSourceRegistry.OfRoute(fmt.Sprintf("topic %s has records with ID %d", topic, ids[0]))}
		}
	}
	return nil
}

// subjectsByTopic returns the subjects that may be named after each topic.
func subjectsByTopic(content *snapshot) map[string][]string {
	all := map[string][]string{}
	for subject := range content.numbers {
		topic, _ := splitSubject(content, subject)
		all[topic] = append(all[topic], subject)
	}
	return all
}

// holder is the subject that provides an ID.
type holder struct {
	subject string // empty if the operator has excluded it
	// byRecord is true if a subject with the ID is named after no topic, as with RecordNameStrategy.
	byRecord bool
}

// addSampled selects a subject for each sampled ID. It returns the sorted topics whose records use RecordNameStrategy.
func (s *selector) addSampled(sampled samples) (byRecord []string) {
	if len(sampled) == 0 {
		return nil
	}
	named := subjectsByTopic(s.source)
	withID := map[int][]string{}
	for _, v := range s.source.versions {
		if v.Subject != reservationSubject {
			withID[v.ID] = append(withID[v.ID], v.Subject)
		}
	}

	chosen := map[int]holder{}
	for _, topic := range slices.Sorted(maps.Keys(sampled)) {
		found := sampled[topic]
		for i, sampledID := range slices.Concat(found.Certain, found.Ambiguous) {
			id := int(sampledID)
			hasID := func(subject string) bool { return s.source.find(subject, id) != nil }
			if slices.ContainsFunc(named[topic], hasID) { // it is selected by its name, or is excluded
				continue
			}
			if _, known := chosen[id]; !known {
				chosen[id] = s.chooseHolder(id, withID[id])
			}

			// An ambiguous ID is probably a number, unless RecordNameStrategy is the best explanation for it.
			isNumber := i >= len(found.Certain) && (len(named[topic]) > 0 || !chosen[id].byRecord)
			if isNumber || chosen[id].subject == "" {
				continue
			}
			s.add(chosen[id].subject, topic)
			if chosen[id].byRecord {
				byRecord = append(byRecord, topic)
			}
		}
	}
	return slices.Compact(byRecord)
}

// chooseHolder returns the best of the subjects that have an ID. Equal schemas share their ID, so some of the subjects may belong
// to other teams.
func (s *selector) chooseHolder(id int, subjects []string) holder {
	if len(subjects) == 0 {
		return holder{}
	}
	slices.Sort(subjects)
	byRecord := func(subject string) bool { return !namedAfterTopic(s.source, subject) }
	result := holder{byRecord: slices.ContainsFunc(subjects, byRecord)}

	preferences := []func(subject string) bool{
		func(subject string) bool { return s.targets[subject] != "" },
		byRecord,
		func(subject string) bool { return !s.excludes(subject) },
		func(subject string) bool { return s.target.find(subject, id) != nil }, // so that the choice stays the same
		func(subject string) bool { return !s.source.find(subject, id).deleted() },
	}
	for _, prefers := range preferences {
		better := slices.DeleteFunc(slices.Clone(subjects), func(subject string) bool { return !prefers(subject) })
		if len(better) > 0 {
			subjects = better
		}
	}
	if best := subjects[0]; s.targets[best] != "" || !s.excludes(best) {
		result.subject = best
	}
	return result
}

// isCopied reports whether the target has a version of a subject under the same name and ID. An earlier leader or the opposite
// direction has then selected the subject, for a rare record that the present sample may lack.
func (s *selector) isCopied(subject string) bool {
	return slices.ContainsFunc(s.source.of(subject), func(original *version) bool {
		copied := s.target.find(subject, original.ID)
		return copied != nil && copied.normalText() == original.normalText()
	})
}
