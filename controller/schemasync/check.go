package schemasync

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/causeway-mirror/causeway/controller/cutover/companion"
	"github.com/causeway-mirror/causeway/controller/schemasync/sample"
	"github.com/causeway-mirror/causeway/internal/status"
)

// Topics describes the selected topics of the source cluster.
type Topics struct {
	Targets map[string]string // their names on the target
	Samples map[string]sample.Topic
}

// Check predicts what the sync would find, and leaves no change. A version that merely has not been copied is Pending, and has
// no condition. The settings of the subjects are not compared.
func Check(ctx context.Context, cfg Config, source, target Registry, topics Topics) Report {
	defer source.HTTP.CloseIdleConnections()
	defer target.HTTP.CloseIdleConnections()
	registries := newContextPairs(cfg, newClient(source), newClient(target))
	usage := &companion.Usage{Mirrored: topics.Targets}
	done, _ := registries.sync(ctx, usage, topics.Samples, &writer{predicts: true}) // only requests can fail

	report := registries.report()
	report.Conditions = slices.DeleteFunc(report.Conditions, func(c status.Condition) bool {
		return c.Code == status.SchemaNotOnTarget
	})
	report.Conditions = append(report.Conditions, samples(topics.Samples).unknown()...)
	if done.complete {
		report.ComparedAt = time.Now().UTC()
		report.OtherConflicts = collidingIDs(registries.main.source.content, registries.main.target.content, report.Subjects)
	} else {
		report.Conditions = append(report.Conditions, status.SchemasNotCompared.OfRoute(""))
	}
	return report
}

// collidingIDs counts the IDs under which two registries have different texts. It omits the subjects that were compared exactly.
func collidingIDs(source, target *snapshot, compared []Subject) int {
	ids := maps.Clone(source.byID)
	for i := range compared {
		for _, v := range source.of(compared[i].Name) {
			delete(ids, v.ID)
		}
	}
	maps.DeleteFunc(ids, func(id int, _ versionKey) bool {
		other := target.withID(id)
		return other == nil || other.normalText() == source.withID(id).normalText()
	})
	return len(ids)
}
