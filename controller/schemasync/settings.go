package schemasync

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"time"
)

// settings is the response to GET /config.
type settings map[string]any

const levelField = "compatibilityLevel"

func (s settings) level() string {
	level, _ := s[levelField].(string)
	return level
}

// others returns a copy without the level, and without the empty values that registries add by themselves.
func (s settings) others() settings {
	found := settings{}
	for name, value := range s {
		if name != levelField && essential(value) != nil {
			found[name] = value
		}
	}
	return found
}

// wholeRegistry stands for the global settings in place of a subject.
const wholeRegistry = ""

// levelKey is the key in failures for setting the compatibility level of a target subject.
type levelKey struct{ subject, level string }

// settingsSync copies the compatibility levels, and compares the other settings. One goroutine at a time may use it.
//
// No request returns the settings of many subjects. A round therefore reads those of the new subjects, and of a few others
// in turn.
type settingsSync struct {
	source, target *client
	failures       *failures

	results map[string]settingsResult // by source subject
	// since makes the results that are older due.
	since time.Time
	// contexts is client.otherContexts of the source. It is read together with the global settings.
	contexts []string
}

type settingsResult struct {
	target     string // the subject on the target
	at         time.Time
	writable   bool   // the level could have been set
	difference string // empty if there is none
}

// settingsPerRound returns how many unchanged subjects a round reads. Together with the lists, a large registry then gets
// fewer than one request for each 100 versions.
func settingsPerRound(versions int) int { return max(2, versions/400) }

// result returns the difference for a subject, and whether its settings have been compared.
func (s *settingsSync) result(subject string) (difference string, compared bool) {
	last, known := s.results[subject]
	return last.difference, known
}

// forgetMissing drops the results for the subjects that the target has lost, together with their settings.
func (s *settingsSync) forgetMissing(target *snapshot) {
	maps.DeleteFunc(s.results, func(subject string, last settingsResult) bool {
		if subject == wholeRegistry {
			return len(target.versions) == 0
		}
		return target.numbers[last.target] == nil
	})
}

// hasOwnSettings reports whether the settings of a selected subject are synced.
func (c *comparison) hasOwnSettings(subject string) bool {
	return c.target.numbers[c.selected.targets[subject]] != nil && !c.selected.aliases[subject]
}

// run syncs the settings that are due. writable is true if it may change the target. It stops when proceed returns false.
func (s *settingsSync) run(ctx context.Context, c *comparison, writable bool, proceed func() bool) error {
	targets := map[string]string{wholeRegistry: wholeRegistry}
	for subject, target := range c.selected.targets {
		if c.hasOwnSettings(subject) {
			targets[subject] = target
		}
	}
	maps.DeleteFunc(s.results, func(subject string, last settingsResult) bool {
		target, selected := targets[subject]
		return !selected || target != last.target || writable && !last.writable
	})

	due := s.due(targets, settingsPerRound(len(c.source.versions)))
	results := make([]*settingsResult, len(due))
	err := inParallel(ctx, len(due), func(ctx context.Context, i int) (err error) {
		if proceed() {
			results[i], err = s.syncSubject(ctx, due[i], targets[due[i]], writable)
		}
		return err
	})
	for i, result := range results {
		if result != nil {
			s.results[due[i]] = *result
		}
	}
	if err != nil || !slices.Contains(due, wholeRegistry) {
		return err
	}

	contexts, err := s.source.otherContexts(ctx)
	if err == nil {
		s.contexts = contexts
	}
	return err
}

// due returns the subjects without a recent enough result, followed by those with the oldest results.
func (s *settingsSync) due(targets map[string]string, repeated int) []string {
	subjects := slices.SortedFunc(maps.Keys(targets), func(a, b string) int {
		return cmp.Or(s.results[a].at.Compare(s.results[b].at), strings.Compare(a, b))
	})
	unknown := 0
	for _, subject := range subjects {
		if last, known := s.results[subject]; !known || last.at.Before(s.since) {
			unknown++
		}
	}
	return subjects[:min(len(subjects), unknown+repeated)]
}

func (s *settingsSync) syncSubject(ctx context.Context, subject, target string, writable bool) (*settingsResult, error) {
	result := &settingsResult{target: target, at: time.Now(), writable: writable}
	difference, err := s.copyLevel(ctx, subject, target, writable)
	if err == nil && difference == "" && writable && subject != wholeRegistry {
		difference, err = s.modeDifference(ctx, target)
	}
	if rejected(err) { // the credentials may allow the schemas of a subject, but not its settings
		difference = "the settings cannot be read: " + err.Error()
	} else if err != nil {
		return nil, err
	}
	result.difference = difference
	return result, nil
}

// modeDifference reports a subject of a standby that a cutover would leave read-only, or that can assign IDs already.
func (s *settingsSync) modeDifference(ctx context.Context, target string) (string, error) {
	mode, err := s.target.ownMode(ctx, target)
	if mode == "" || err != nil {
		return "", err
	}
	return fmt.Sprintf("it has its own mode %s on the target, which no cutover changes; remove that with DELETE %s",
		mode, pathOf("/mode", target)), nil
}

// copyLevel gives a target subject the level of its source subject, and returns the difference that remains.
func (s *settingsSync) copyLevel(ctx context.Context, subject, target string, writable bool) (string, error) {
	wanted, err := s.source.config(ctx, subject)
	if err != nil {
		return "", err
	}
	actual, err := s.target.config(ctx, target)
	if err != nil {
		return "", err
	}

	removesLevel := wanted.level() == "" && actual.level() != "" && subject != wholeRegistry
	if removesLevel && len(actual.others()) > 0 {
		return fmt.Sprintf("the compatibility level is not set, but %s on the target; "+
			"DELETE %s would remove it, but also the subject's other settings", actual.level(), pathOf("/config", target)), nil
	}

	key := levelKey{target, wanted.level()}
	hasLevel := wanted.level() != "" || subject != wholeRegistry // the global level cannot be removed
	if wanted.level() != actual.level() && writable && hasLevel && s.failures.due(key) {
		if err = s.failures.note(key, s.target.setLevel(ctx, target, wanted.level(), actual)); err != nil {
			return "", err
		}
		if actual, err = s.target.config(ctx, target); err != nil {
			return "", err
		}
		if _, failed := s.failures.get(key); !failed && wanted.level() != actual.level() {
			s.failures.addTemporary(key, "the target has not kept the level")
		}
	}

	if wanted.level() != actual.level() && hasLevel {
		difference := fmt.Sprintf("the compatibility level is %s, but %s on the target",
			cmp.Or(wanted.level(), "not set"), cmp.Or(actual.level(), "not set"))
		if last, failed := s.failures.get(key); failed {
			difference += " (" + last.reason + ")"
		}
		return difference, nil
	}
	return otherDifference(wanted, actual), nil
}

// otherDifference names a setting that the target lacks. These settings are not copied, because some of them change imports:
// "normalize" rewrites a schema, and "alias" redirects a subject.
func otherDifference(wanted, actual settings) string {
	for _, name := range slices.Sorted(maps.Keys(wanted.others())) {
		if !reflect.DeepEqual(essential(wanted[name]), essential(actual[name])) {
			return "the setting " + name + " differs, and is not copied"
		}
	}
	return ""
}
