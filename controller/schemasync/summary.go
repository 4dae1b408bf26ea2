package schemasync

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/causeway-mirror/causeway/internal/human"
	"github.com/causeway-mirror/causeway/internal/status"
)

// summary turns a comparison into the subjects and the conditions of a Report.
type summary struct {
	*comparison

	failures *failures
	settings *settingsSync // nil if the settings are not compared
	prefix   string        // qualifies the subjects
	obstacle string        // see round.obstacle

	visiting   map[versionKey]bool // the versions whose references withReferences is following
	reported   map[topicState]bool
	subjects   []Subject
	conditions []status.Condition
}

// topicState is the key of a topic's condition.
type topicState struct {
	topic string
	state State
}

// preventsDecoding reports whether consumers on the target get an error or wrong values for the records of a subject.
func (s State) preventsDecoding() bool {
	return s == Pending || s == Failed || s == Changed || s == Conflict
}

// code returns the condition of a state other than Synced.
func (s State) code() status.Code {
	return map[State]status.Code{
		Differs:     status.SchemaDiffers,
		Relocated:   status.SchemaRelocated,
		NotSelected: status.SchemaNotSelected,
		Pending:     status.SchemaNotOnTarget,
		Failed:      status.SchemaImportFailed,
		Changed:     status.SchemaImportChanged,
		Conflict:    status.SchemaConflict,
	}[s]
}

// reasons has the first reason for each state that a subject has. Each state gets its own condition, so that an operator who
// accepts one risk does not accept another.
type reasons map[State]string

func (r reasons) add(state State, reason string) {
	if _, known := r[state]; !known && state != Synced {
		r[state] = reason
	}
}

func (s *summary) build(ctx context.Context) error {
	s.visiting = map[versionKey]bool{}
	s.reported = map[topicState]bool{}
	s.subjects = []Subject{}
	s.addRegistry()
	for _, name := range s.selected.subjects() {
		if err := s.addSelected(ctx, name); err != nil {
			return err
		}
	}
	s.addUnclear()

	// A conflict also keeps other subjects from being imported, and a cutover lists its findings in this order.
	isConflict := func(c status.Condition) bool { return c.Code == status.SchemaConflict }
	conflicts := slices.DeleteFunc(slices.Clone(s.conditions), func(c status.Condition) bool { return !isConflict(c) })
	s.conditions = slices.Concat(conflicts, slices.DeleteFunc(s.conditions, isConflict))
	return nil
}

// addRegistry adds the conditions of the whole target.
func (s *summary) addRegistry() {
	if s.swapped() {
		s.conditions = append(s.conditions, status.WrongSourceRegistry.OfRoute("the registry of the target has such subjects"))
	}
	if s.target.mode != modeReadWrite {
		s.conditions = append(s.conditions, status.TargetRegistryNotWritable.OfRoute("its mode is "+s.target.mode))
	}
}

func (s *summary) addSelected(ctx context.Context, name string) error {
	subject := Subject{Name: name, TargetName: s.selected.targets[name], Topic: s.selected.topics[name]}
	found := reasons{}
	copies := map[versionKey]bool{}
	for _, original := range s.source.of(name) {
		result, err := s.stateOf(ctx, original)
		if err != nil {
			return err
		}
		found.add(result.state, result.reason)
		subject.Versions++
		if result.copied != nil {
			subject.Copied++
			copies[result.copied.key()] = true
		}
	}
	for _, v := range s.target.of(subject.TargetName) {
		if !copies[v.key()] {
			subject.OnlyOnTarget++
		}
	}

	if s.settings != nil && s.hasOwnSettings(name) {
		difference, compared := s.settings.result(name)
		switch {
		case !compared:
			found.add(Pending, "its settings are not compared yet")
		case difference != "":
			found.add(Differs, difference)
		}
	}
	s.add(subject, found)
	return nil
}

// addUnclear adds the subjects that are not copied, although records that no sample has may use them.
func (s *summary) addUnclear() {
	var names []string
	for _, name := range s.selected.unclear {
		names = append(names, s.prefix+name)
		s.subjects = append(s.subjects, Subject{
			Name:     s.prefix + name,
			State:    NotSelected,
			Reason:   "no sampled record uses it",
			Versions: len(s.source.numbers[name]),
		})
	}
	if len(names) == 0 {
		return
	}
	message := "no sampled record uses " + human.FirstNames(names)
	for _, topic := range s.selected.partlyRead {
		s.conditions = append(s.conditions, NotSelected.code().Of(status.ScopeTopic, topic, message))
	}
}

// stateOf is like judge, but also says why a version is not being imported.
func (s *summary) stateOf(ctx context.Context, original *version) (assessment, error) {
	result, err := s.judge(ctx, original)
	if err != nil {
		return result, err
	}
	last, failed := s.failures.get(importOf(original))

	switch {
	case result.copied != nil:
		s.failures.forget(importOf(original))
		if last, failed = s.failures.get(deleteKey(result.copied.key())); failed && result.state == Differs {
			result.reason += " (" + last.reason + ")"
		}
		return result, nil
	case failed && last.state == Changed:
		return assessment{state: Changed, reason: last.reason}, nil
	case result.state == Conflict:
		return result, nil
	case s.obstacle != "":
		return blocked(original, s.obstacle), nil
	case failed:
		return assessment{state: last.state, reason: fmt.Sprintf("version %d (ID %d): %s", original.Number, original.ID, last.reason)}, nil
	}
	return s.withReferences(ctx, original, result)
}

func blocked(original *version, reason string) assessment {
	return assessment{state: Failed, reason: fmt.Sprintf("version %d (ID %d) is not copied: %s", original.Number, original.ID, reason)}
}

// withReferences returns the state of a pending version, unless it needs a version that will not be imported.
func (s *summary) withReferences(ctx context.Context, original *version, own assessment) (assessment, error) {
	_, missing, err := s.contentOf(ctx, original)
	if err != nil || missing == nil {
		return own, err
	}

	s.visiting[original.key()] = true // imports can replace versions, and can thereby create a cycle
	defer delete(s.visiting, original.key())
	if referent := s.source.versions[missing.key()]; referent != nil && !s.visiting[referent.key()] {
		result, err := s.stateOf(ctx, referent)
		if err != nil || result.state == Pending {
			return own, err
		}
	}
	return blocked(original, "it references "+missing.key().String()+", which cannot be copied"), nil
}

// add adds a selected subject with its worst state, and its conditions.
func (s *summary) add(subject Subject, found reasons) {
	users := slices.Sorted(maps.Keys(s.selected.users[subject.Name]))
	subject.Name = s.prefix + subject.Name
	subject.TargetName = s.prefix + subject.TargetName
	subject.State = Synced
	for _, state := range States() {
		if reason, has := found[state]; has {
			subject.State = state
			subject.Reason = reason
			s.addConditions(&subject, users)
		}
	}
	s.subjects = append(s.subjects, subject)
}

// addConditions reports the state of a subject. If that prevents decoding, the conditions name the topics, because the operator
// moves topics. Each topic then gets only the first subject of each state.
func (s *summary) addConditions(subject *Subject, users []string) {
	state := subject.State
	ofSubject := state.code().Of(status.ScopeResource, subject.Name, subject.Reason)
	if slices.Contains(users, anyTopic) {
		s.conditions = append(s.conditions, ofSubject)
	} else if !state.preventsDecoding() {
		s.conditions = append(s.conditions, ofSubject.For(users...))
	}

	for _, topic := range users {
		if key := (topicState{topic, state}); state.preventsDecoding() && topic != anyTopic && !s.reported[key] {
			s.reported[key] = true
			message := "subject " + subject.Name + ": " + subject.Reason
			s.conditions = append(s.conditions, state.code().Of(status.ScopeTopic, topic, message))
		}
	}
}
