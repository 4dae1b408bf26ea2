package schemasync

import (
	"context"
	"slices"
	"time"

	"github.com/causeway-mirror/causeway/internal/status"
)

// Check predicts what the sync would find, and changes nothing. topics maps the source topics to their target topics. A
// version that merely has not been copied is Pending, and has no condition. The settings of the subjects are not compared.
func Check(ctx context.Context, cfg Config, source, target Registry, topics map[string]string) Report {
	defer source.HTTP.CloseIdleConnections()
	defer target.HTTP.CloseIdleConnections()
	registries := newPair(cfg, newClient(source), newClient(target))
	report := emptyReport(registries.source.client, registries.target.client)

	switch found := inspect(ctx, registries, topics); {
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
		if problem := predictModeProblem(ctx, &registries.target); problem != "" {
			report.Conditions = append(report.Conditions, status.RegistryNotInImportMode.OfRoute(problem))
		}
	}
	report.Source = registries.source.state()
	report.Target = registries.target.state()
	return report
}

// inspect compares the registries without writing. It returns nil if a registry has failed.
func inspect(ctx context.Context, registries *pair, topics map[string]string) *summary {
	registries.read(ctx)
	if !registries.reachable() {
		return nil
	}

	found := &summary{comparison: registries.compare(topics), failures: &registries.failures, mirrored: topics}
	if err := found.build(ctx); err != nil {
		_ = registries.noteError(err) // only requests can fail
		return nil
	}
	return found
}

// predictModeProblem returns why the sync would not put the target into IMPORT mode, or "".
func predictModeProblem(ctx context.Context, target *side) string {
	mode := target.content.mode
	if mode == modeImport {
		return ""
	}
	if len(target.content.versions) > 0 {
		return "it has schemas, and its mode is " + mode
	}

	// No request reads whether the mode can be changed, so this one sets the mode that the target has already. Karapace rejects
	// it, and so does Confluent Schema Registry without mode.mutability or without the permission.
	if err := target.client.setMode(ctx, wholeRegistry, mode); err != nil {
		return "its mode cannot be changed: " + err.Error()
	}
	return ""
}
