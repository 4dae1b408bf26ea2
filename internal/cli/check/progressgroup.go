package check

import (
	"context"
	"math"

	"github.com/causeway-mirror/causeway/controller/lag"
	"github.com/causeway-mirror/causeway/internal/kafka/errclass"
	"github.com/causeway-mirror/causeway/internal/kafka/groups"
)

// checkProgressGroup checks that the mirror may commit to route.progress_group. It commits nothing. topic is any
// selected source topic.
func (p *checker) checkProgressGroup(ctx context.Context, source, target *clusterInfo, topic string) {
	group := p.file.ProgressGroup
	if group == "" {
		return
	}
	found := result{
		Severity: OK,
		Key:      "route.progress_group (--progress-group)",
		Value:    group,
		Reason:   "the mirror may commit its progress to this group on the source",
	}

	failed := func(err error) result {
		if errclass.Of(err) != errclass.Authorization {
			return source.failure(found, err)
		}
		const fix = "grant Read and Delete on the group on the source, or remove this setting"
		return result{Error, found.Key, group, err.Error(), fix}
	}

	contents, err := source.Groups.InspectGroup(ctx, group)
	if err != nil {
		p.add(failed(err))
		return
	}
	if err = lag.CheckUnused(contents, lag.Tag(p.file.RouteName(), target.id)); err != nil {
		p.add(result{Error, found.Key, group, err.Error(), "choose a name that no consumer and no other route uses"})
		return
	}

	// Brokers check the group's ACL before they check that a partition exists, so this commits nothing.
	err = source.Groups.CommitGroup(ctx, group, groups.Offsets{{Topic: topic, Partition: math.MaxInt32}: {}}, true)
	if err != nil {
		p.add(failed(err))
		return
	}

	// The broker checks the ACL before it looks for the group, and a request without partitions deletes nothing.
	if err = source.Groups.DeleteGroupOffsets(ctx, group, nil); errclass.Of(err) == errclass.Authorization {
		found.Severity = Warning
		found.Reason = err.Error()
		found.Fix = "grant Delete on the group; otherwise topics that are no longer mirrored show lag until " +
			"their offsets expire"
	}
	p.add(found)
}
