package operations

import (
	"bytes"
	"crypto/rand"
	"errors"
	"fmt"
	"net/http"
	"os"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/internal/api"
	"github.com/causeway-mirror/causeway/internal/coordination"
	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/kafka/batch"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/test/kit/simulation"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

func TestRunRefusesAProcessOfAnotherDeployment(t *testing.T) {
	simulate(t, func(t *testing.T, d *deployment) {
		d.a.create("orders", "payments")
		first := d.start("--topics orders --id one")
		first.awaitProbe("/readyz")
		for named, flags := range map[string]string{
			"route.topics.rename":               "--topics orders --rename x.{topic}",
			"route.topics.include":              "--topics payments",
			"route.id":                          "--topics orders" + d.config(`route: {id: "2"}`),
			coordination.ErrDuplicateID.Error(): "--topics orders --id one",
		} {
			require.Contains(t, d.start(flags).awaitFailure(), named)
		}
		first.awaitProbe("/readyz")
		first.Stop()
	})
}

func TestRunRefusesTheStateDirectoryOfAnotherRoute(t *testing.T) {
	simulate(t, func(t *testing.T, d *deployment) {
		d.useStateDir()
		d.a.create("orders")
		d.a.write("orders")
		d.start("--topics orders").run("wait")
		d.Stop()
		for key, flags := range map[string]string{
			"route.target.bootstrap": "--target " + d.c.address,
			"route.topics.rename":    "--target " + d.b.address + " --rename x.{topic}",
		} {
			log := d.startWith("--topics orders --source " + d.a.address + " " + flags).awaitFailure()
			require.Contains(t, log, key)
			require.Contains(t, log, d.stateDir)
		}
		d.start("--topics orders --target-name renamed").run("wait")
	})
}

// The state topic is on the source here, where the patterns match it. The session timeout is longer than the test waits,
// so a join and a shutdown must not depend on it.
func TestRunServesTheAPIOnEveryProcessAndNeverMirrorsItsState(t *testing.T) {
	simulate(t, func(t *testing.T, d *deployment) {
		d.a.create("orders")
		operator := d.file("s3cret")
		viewer := d.file("v1ewer")
		flags := "--topics .*," + stateTopic + d.config(fmt.Sprintf(`
coordination: {kafka: {cluster: source}, session_timeout: 5m}
server:
  auth:
    protect_reads: true
    tokens: [{name: dashboard, role: viewer, token_file: %s}, {name: on-call, role: operator, token_file: %s}]`, viewer, operator))
		asOperator := " --token-file " + operator
		asViewer := " --token-file " + viewer

		leader := d.start(flags)
		leader.awaitOutput("orders", "topics list"+asOperator)
		follower := d.start(flags + " --id follower")
		follower.awaitOutput("follower", "topics describe orders"+asOperator)
		follower.run("wait --topics orders" + asOperator) // queries both workers
		follower.awaitOutput(`"state": "planned"`, "promote --dry-run -o json"+asViewer)
		require.Contains(t, follower.refused("promote --yes"+asViewer), "http 403")
		follower.run("topics pause orders" + asOperator)
		follower.refused("topics add " + stateTopic + asOperator)
		require.NotNil(t, d.a.TopicInfo(stateTopic))
		require.Nil(t, d.b.TopicInfo(stateTopic))
		require.Equal(t, http.StatusUnauthorized, follower.get(api.ReportPath).Status, "the worker's API needs the token too")

		leader.Stop()
		follower.awaitOutput(string(status.StatePaused), "topics list"+asOperator)
		follower.awaitOutput(`"actor": "on-call"`, "events -o json"+asViewer) // the old leader has stored the event
		follower.Stop()
	})
}

func TestRunKeepsMirroringDespiteAForeignRecordAndARejectedCheckpoint(t *testing.T) {
	simulate(t, func(t *testing.T, d *deployment) {
		d.a.create("orders")
		d.start("--topics orders").awaitProbe("/readyz")
		d.b.Send(&kgo.Record{Topic: stateTopic, Key: []byte("typo"), Value: []byte("hello")})
		d.awaitCondition(status.StateForeignRecord)
		d.b.Send(&kgo.Record{Topic: stateTopic, Key: []byte("typo")})
		d.awaitProbe("/readyz")

		hasCheckpoint := func(r kmsg.Request) (found bool) {
			_ = batch.Each(r.(*kmsg.ProduceRequest).Topics[0].Partitions[0].Records, func(k *batch.Record) error {
				found = found || bytes.Contains(k.Key, []byte("/checkpoints/"))
				return nil
			})
			return found
		}
		fault := d.b.Fault(kfake.Fault{
			Keys: []kmsg.Key{kmsg.Produce}, Topic: stateTopic, Err: kerr.MessageTooLarge, Count: -1, When: hasCheckpoint,
		})
		d.a.write("orders")
		d.awaitCondition(status.StateWriteRejected)
		require.NotContains(t, d.try("status -o json").Stdout, `"code": "`+status.StateUnavailable)
		fault.Remove()
		d.Stop()
	})
}

// awaitProblem waits until the status, the readiness probe and the log name the cause of a problem.
func (p *process) awaitProblem(cause string) {
	p.t.Helper()
	p.awaitOutput(cause, "status")
	p.awaitNotReady(cause) // the status comes from the leader, which may notice the problem first
	p.awaitLog(cause, 1)
}

func TestRunReportsAnUnusableStateTopicAndRecovers(t *testing.T) {
	simulate(t, func(t *testing.T, d *deployment) {
		d.a.create("orders")
		first := d.start("--topics orders")
		first.awaitProbe("/readyz")

		key := []byte("typo#AAAAAAAAAAAAAAAA") // it may have replaced a versioned key
		d.b.Send(&kgo.Record{Topic: stateTopic, Key: key, Value: []byte("hello")})
		second := d.start("--topics orders")
		first.awaitProblem("tombstone")
		second.awaitProblem("tombstone")
		d.b.Send(&kgo.Record{Topic: stateTopic, Key: key})
		first.awaitProbe("/readyz")
		second.awaitProbe("/readyz")

		setPolicy := func(policy string) {
			_, err := d.b.Admin.AlterTopicConfigs(t.Context(), []kadm.AlterConfig{{Name: "cleanup.policy", Value: &policy}}, stateTopic)
			require.NoError(t, err)
		}
		setPolicy("delete")
		first.awaitProblem("cleanup.policy=compact")
		second.awaitProblem("cleanup.policy=compact")
		setPolicy("compact")
		first.awaitProbe("/readyz")
		second.awaitProbe("/readyz")
		second.Stop()
		first.Stop()
	})
}

func TestRunAndCheckNameTheMissingACLOfTheStateTopic(t *testing.T) {
	simulate(t, func(t *testing.T, d *deployment) {
		const missing = "Describe on topic " + stateTopic
		d.a.create("orders")
		d.b = d.newCluster(kfake.EnableSASL(), kfake.EnableACLs(), kfake.User("PLAIN", "mirror", "s3cret"))
		flags := " --topics orders" + d.config("route: {target: {sasl: {mechanism: PLAIN, username: mirror, password: s3cret}}}")
		d.start(flags).awaitProblem(missing)
		d.Stop()
		require.Contains(t, d.refused("check --name causeway"+d.aToB()+flags), missing)
	})
}

func TestStateTopicGetsANameThatTheTargetAllows(t *testing.T) {
	simulate(t, func(t *testing.T, d *deployment) {
		const alternative = "causeway-state-causeway"
		d.a.create("orders", "causeway-state-other")
		d.b.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.CreateTopics}, Topic: stateTopic, Err: kerr.InvalidTopicException, Count: -1})
		flags := " --name causeway --topics .*" + d.aToB()
		command := func(line string) string {
			result := d.bed.Run(strings.Fields(line)...)
			require.Equal(t, exitOK, result.Code, result)
			return result.Stdout
		}
		require.Contains(t, command("check"+flags), strconv.Quote(alternative))

		d.start("--topics .*").awaitProbe("/readyz")
		d.Stop()
		require.NotNil(t, d.b.TopicInfo(alternative))
		require.Nil(t, d.b.TopicInfo("causeway-state-other"))
		require.Contains(t, command("check"+flags), strconv.Quote(alternative))

		command("state remove --yes" + flags)
		require.Nil(t, d.b.TopicInfo(alternative))
	})
}

func TestCheckReportsAnOfflineGroupCoordinator(t *testing.T) {
	simulate(t, func(t *testing.T, d *deployment) {
		d.b.create("__consumer_offsets")
		d.b.ControlKey(int16(kmsg.FindCoordinator), func(r kmsg.Request) (kmsg.Response, error, bool) {
			d.b.KeepControl()
			missing := []kmsg.FindCoordinatorResponseCoordinator{{NodeID: -1, ErrorCode: kerr.CoordinatorNotAvailable.Code}}
			return &kmsg.FindCoordinatorResponse{Version: r.GetVersion(), Coordinators: missing}, nil, true
		})
		result := d.bed.Run(strings.Fields("check --topics orders" + d.aToB())...)
		require.Equal(t, exitFailure, result.Code)
		require.Regexp(t, `(?m)^error +group coordinator "`+stateTopic, result.Stdout)
	})
}

func TestRunReportsTopicsThatOnlyAFollowerSelects(t *testing.T) {
	simulate(t, func(_ *testing.T, d *deployment) {
		d.a.create("orders", "payments")
		leader := d.start("--topics orders")
		leader.awaitProbe("/readyz")
		d.start("--topics orders,payments")
		leader.awaitOutput("route.topics.include", "wait --timeout 1s")
		leader.refused("wait --timeout 1s")
	})
}

// A rollout continues when /startupz of the new pod succeeds. If that happened with a wrong address, the rollout would
// replace every process that works.
func TestProcessWithAWrongAddressNeverStarts(t *testing.T) {
	simulate(t, func(t *testing.T, d *deployment) {
		d.a.create("orders")
		d.start("--topics orders").awaitProbe("/readyz")
		d.awaitProbe("/startupz")

		misconfigured := map[status.Code]*process{
			status.SourceUnreachable: d.startWith("--topics orders --source " + unreachable + " --target " + d.b.address),
			status.TargetUnreachable: d.startWith("--topics orders --source " + d.a.address + " --target " + unreachable),
		}
		correct := d.start("--topics orders")
		correct.awaitProbe("/startupz")
		correct.awaitProbe("/readyz")
		for code, p := range misconfigured {
			p.requireNotReady(code.Entry().Text().For("source", "target").Summary)
			p.requireNotReady(unreachable)
			// This probe never fails again once it has succeeded.
			require.Equal(t, http.StatusServiceUnavailable, p.get("/startupz").Status, code)
		}
	})
}

func TestRunRetriesAnUnreachableSource(t *testing.T) {
	simulate(t, func(t *testing.T, d *deployment) {
		d.useStateDir()
		d.a.create("orders")
		d.a.write("orders")
		d.bed.Network.Set(d.a.address, "*", simulation.Refused)
		d.start("--topics orders").requireNotReady(d.a.address)
		require.NoError(t, d.get("/healthz").Err())

		d.bed.Network.Set(d.a.address, "*", simulation.Up)
		d.run("wait --topics orders")
		d.Stop()
	})
}

func TestStatusShowsTheCauseFirst(t *testing.T) {
	const login = "route: {source: {sasl: {mechanism: PLAIN, username: mirror, password: s3cret}}}"
	// secure replaces cluster a by one on which the user may only describe the topic.
	secure := func(d *deployment) {
		describe := kfake.ACL{
			Resource: kmsg.ACLResourceTypeTopic, Name: "orders", Pattern: kmsg.ACLResourcePatternTypeLiteral,
			Operation: kmsg.ACLOperationDescribe, Allow: true,
		}
		configs := describe
		configs.Operation = kmsg.ACLOperationDescribeConfigs
		d.a = d.newCluster(kfake.EnableSASL(), kfake.EnableACLs(), kfake.User("PLAIN", "mirror", "s3cret", describe, configs))
		d.a.create("orders")
	}
	// rejectLogins sends an error response, as Kafka does. kfake would only close the connection.
	rejectLogins := func(d *deployment) {
		secure(d)
		d.a.ControlKey(int16(kmsg.SASLAuthenticate), func(req kmsg.Request) (kmsg.Response, error, bool) {
			d.a.KeepControl()
			resp := req.ResponseKind().(*kmsg.SASLAuthenticateResponse)
			resp.ErrorCode = kerr.SaslAuthenticationFailed.Code
			resp.ErrorMessage = new("message of the broker")
			return resp, nil, true
		})
	}
	oversize := func(d *deployment) {
		require.NoError(d.t, d.b.CreateTopic("orders", 2, map[string]string{"max.message.bytes": "1000"}))
		value := make([]byte, 5000)
		_, _ = rand.Read(value) // random data does not compress
		d.a.create("orders")
		d.a.Send(&kgo.Record{Topic: "orders", Value: value})
	}
	type row struct {
		prepare    func(*deployment)
		file, want string
	}
	simulateEach(t, map[string]row{
		"source down":      {func(d *deployment) { d.a.address = unreachable }, "", "source.*" + unreachable + ".*refused"},
		"wrong password":   {rejectLogins, login, "source.*message of the broker"},
		"missing ACL":      {secure, login, "Read.*User:mirror"},
		"oversized record": {oversize, "", `record_too_large.*orders-0.*max\.message\.bytes`},
	}, func(t *testing.T, d *deployment, row row) {
		d.useStateDir()
		row.prepare(d)
		d.start("--topics orders" + d.config(row.file))
		testkit.Await(t, func() error {
			output := d.try("status").Stdout
			firstCondition := regexp.MustCompile(`(?m)^(error|warning) .*`).FindString(output)
			if !regexp.MustCompile(row.want).MatchString(firstCondition) {
				return errors.New(output)
			}
			return nil
		})
	})
}

func TestRunReloadsOnSIGHUP(t *testing.T) {
	testkit.Race(t)
	simulateShort(t, func(t *testing.T, d *deployment) {
		d.useStateDir()
		d.a.create("orders", "clicks", "secret")
		d.a.write("clicks")
		path := d.file("route: {topics: {include: [orders]}}")
		d.start("--exclude secret --config " + path).run("wait")
		reload := func(topics string, outcome events.Type, successful int) {
			before := strings.Count(d.Log(), string(outcome))
			require.NoError(t, os.WriteFile(path, []byte("route: {topics: {"+topics+"}}"), 0o600))
			d.Hangup()
			d.awaitLog(string(outcome), before+1)
			metric := fmt.Sprintf(`(?m)^causeway_config_last_reload_successful\{.*\} %d$`, successful)
			require.Regexp(t, metric, d.get("/metrics").Body)
		}

		reload("include: ['(']", events.ConfigReloadFailed, 0)
		reload("include: [.*], rules: [{match: orders, rename: other}]", events.ConfigReloadFailed, 0)
		require.Contains(t, d.run("wait", "events"), "route.topics.rules")
		require.Nil(t, d.b.TopicInfo("clicks"), "a rejected file is not applied in part")

		reload("include: [.*], exclude: [orders], rules: [{match: clicks, rename: views}]", events.ConfigReloaded, 1)
		d.run("wait", "topics describe orders") // the flag --exclude overrides the list in the file
		require.Equal(t, 4, d.b.count("views"))
		require.Nil(t, d.b.TopicInfo("secret"))

		reload("include: [odrers], rules: [{match: clicks, rename: views}]", events.ConfigReloaded, 1)
		d.awaitExit(exitFailure, "status")
		require.Contains(t, d.refused("wait --timeout 1s"), "odrers")
	})
}
