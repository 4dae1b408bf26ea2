package schemasync

import (
	"context"
	"slices"
	"time"

	"github.com/causeway-mirror/causeway/controller/cutover/companion"
	"github.com/causeway-mirror/causeway/internal/status"
)

// probeSubject is the subject whose mode Check sets and removes. It never has a version.
const probeSubject = "causeway-check"

// Check predicts what the sync would find, and leaves no change. topics maps the source topics to their target topics. A
// version that merely has not been copied is Pending, and has no condition. The settings of the subjects are not compared.
func Check(ctx context.Context, cfg Config, source, target Registry, topics map[string]string) Report {
	defer source.HTTP.CloseIdleConnections()
	defer target.HTTP.CloseIdleConnections()
	registries := newPair(cfg, newClient(source), newClient(target))
	report := emptyReport(registries.source.client, registries.target.client)

	found := inspect(ctx, registries, &companion.Usage{Mirrored: topics})
	switch {
	case found == nil:
		report.Conditions = append(registries.conditions(), status.SchemasNotCompared.OfRoute(""))
	case found.targetIsActive():
		report.Ended = true
	default:
		report.ComparedAt = time.Now().UTC()
		report.Subjects = found.subjects
		report.Conditions = slices.DeleteFunc(found.conditions, func(c status.Condition) bool {
			return c.Code == status.SchemaNotOnTarget
		})
		problem := predictModeProblem(ctx, &registries.target)
		if problem != "" && !found.swapped() {
			report.Conditions = append(report.Conditions, status.RegistryNotInImportMode.OfRoute(problem))
		}
	}
	report.Source = registries.source.state()
	report.Target = registries.target.state()
	return report
}

// inspect compares the registries without writing. It returns nil if a registry has failed.
func inspect(ctx context.Context, registries *pair, usage *companion.Usage) *summary {
	registries.read(ctx)
	if !registries.reachable() {
		return nil
	}

	found := &summary{comparison: registries.compare(usage), failures: &registries.failures, mirrored: usage.Mirrored}
	if err := found.build(ctx); err != nil {
		_ = registries.noteError(err) // only requests can fail
		return nil
	}
	return found
}

// predictModeProblem returns why the sync would not put the target into IMPORT mode, or "".
func predictModeProblem(ctx context.Context, target *registryView) string {
	mode := target.content.mode
	if mode == modeImport {
		return ""
	}
	if len(target.content.versions) > 0 {
		return "it has schemas, and its mode is " + mode
	}

	// No request reads whether a mode can be changed. Karapace rejects the change, and so does Confluent Schema Registry without
	// mode.mutability. The global mode must stay untouched, because a running mirror may be changing it.
	if err := target.client.setMode(ctx, probeSubject, modeImport); err != nil {
		return "its mode cannot be changed: " + err.Error()
	}
	_ = target.client.removeMode(ctx, probeSubject) // the mode of an unused subject has no effect
	return ""
}
