package topics

import (
	"cmp"
	"context"
	"strconv"
	"time"

	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/internal/topicconfig"
)

const maxLag = topicconfig.MaxCompactionLagMs

func lagConfigs() temporaryConfigs {
	return temporaryConfigs{name: groupCompactionLag, keys: []string{maxLag}, inEffect: topicconfig.HasTemporaryLag}
}

// CheckCompactionLag returns a *status.HaltError if the max.compaction.lag.ms of a target topic cannot be lowered. It
// changes nothing.
func (m *Manager) CheckCompactionLag(ctx context.Context, target string) error {
	now, err := m.observe(ctx, lagConfigs(), target)
	if err != nil {
		return haltIfRejected(err)
	}
	change := map[string]map[string]string{target: lowered(now.effective, 0)}
	err = m.deps.TargetAdmin.AlterTopicConfigs(ctx, change, true)[target]
	return haltIfRejected(err)
}

func haltIfRejected(err error) error {
	if rejected(err) {
		return status.ConfigurationInvalid.Halt(err)
	}
	return err
}

// lowered returns the temporary config for records of the given age. Half of the age allows for clock skew. A lower value
// would only make the topic's other partitions roll more segments. A broker rejects a value below min.compaction.lag.ms.
func lowered(configs map[string]string, age time.Duration) map[string]string {
	least, _ := strconv.ParseInt(configs[topicconfig.MinCompactionLagMs], 10, 64)
	return map[string]string{maxLag: strconv.FormatInt(max(least, age.Milliseconds()/2)/1000+1, 10) + topicconfig.TemporaryLagSuffix}
}

// LowerCompactionLag reports whether the max.compaction.lag.ms of a target topic is below the given age of a record, and
// lowers it if not. The next append then rolls that record's segment, and the log cleaner ignores
// min.cleanable.dirty.ratio for it (KIP-354).
func (m *Manager) LowerCompactionLag(ctx context.Context, target string, age time.Duration) (applies bool, err error) {
	now, err := m.observe(ctx, lagConfigs(), target)
	if err != nil {
		return false, err
	}
	current, err := strconv.ParseInt(now.effective[maxLag], 10, 64)
	if err != nil {
		return false, err
	}
	wanted := lowered(now.effective, age)
	if lag, _ := strconv.ParseInt(wanted[maxLag], 10, 64); current > lag {
		return false, m.changeTemporarily(ctx, lagConfigs(), target, now, wanted)
	}
	return current < age.Milliseconds(), nil
}

// RestoreCompactionLag undoes the LowerCompactionLag of any worker. The argument changed is as for RestoreCleanupPolicy.
func (m *Manager) RestoreCompactionLag(ctx context.Context, source, target string, changed bool) error {
	unknown, err := m.restoreOwnValues(ctx, lagConfigs(), target, changed)
	if err != nil || !unknown {
		return err
	}

	// The state was lost, or another route has lowered the value. It must not stay low, because the topic would keep
	// rolling segments.
	desired, err := m.desiredConfigs(ctx, source, target)
	if err != nil {
		return err
	}
	return m.setConfigs(ctx, target, map[string]string{maxLag: cmp.Or(desired[maxLag], topicconfig.Unlimited)})
}
