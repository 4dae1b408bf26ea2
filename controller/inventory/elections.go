package inventory

import (
	"cmp"
	"context"
	"fmt"

	"github.com/causeway-mirror/causeway/internal/kafka/errclass"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/internal/topicconfig"
)

// uncleanElection is the name of both the topic config and the broker config that is its default.
const uncleanElection = topicconfig.UncleanElection

// electionConfigs shows which target topics allow an unclean leader election. The other checks assume that the standby
// keeps the records that it has acknowledged (docs/concepts/limits.md#assumptions-about-a-standby).
type electionConfigs struct {
	effective map[string]map[string]string // by target topic
	missing   map[string]bool              // the target topics that do not exist yet
	bootstrap string                       // the address of a target broker
}

func (r *reader) readElectionConfigs(ctx context.Context) {
	names := namesOf(r.topics, targetName)
	effective, failed := r.Target.Admin.DescribeTopicConfigs(ctx, []string{uncleanElection}, names...)
	r.elections = electionConfigs{
		effective: effective,
		missing:   map[string]bool{},
		bootstrap: cmp.Or(r.Target.Config.Bootstrap...),
	}

	for _, name := range names {
		// The partitions report a missing topic. An incomplete inventory would also block the cutovers of other topics.
		if errclass.Of(failed[name]) == errclass.NotFound {
			r.elections.missing[name] = true
			continue
		}
		r.recordErrorUnlessUnsupported(partConfigs, failed[name])
	}
}

// uncleanElections returns a condition for each topic whose copy allows unclean elections, or would be created so.
func (f *facts) uncleanElections(cfg Config) (found []status.Condition) {
	for _, t := range f.topics {
		byRule := cfg.Configs.For(t.Source).Overrides[uncleanElection]
		value := f.elections.effective[t.Target][uncleanElection]
		fix := fmt.Sprintf("run `kafka-configs.sh --bootstrap-server %s --alter --topic %s --add-config %s=false`",
			f.elections.bootstrap, t.Target, uncleanElection)
		if f.elections.missing[t.Target] {
			value = cmp.Or(byRule, cfg.TargetDefaults[uncleanElection])
			fix = "topic " + t.Target + " would be created with that value; set it to false in route.topics.rules"
		} else if topicconfig.IsTrue(byRule) { // config sync would revert the command
			fix = "remove the config from route.topics.rules, and " + fix
		}

		if topicconfig.IsTrue(value) {
			found = append(found, status.UncleanElectionEnabled.Of(status.ScopeTopic, t.Source, fix))
		}
	}
	return found
}
