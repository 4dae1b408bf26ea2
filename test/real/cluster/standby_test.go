package cluster_test

import (
	"bufio"
	"encoding/json"
	"net/http"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/internal/ureplicator/helix"
	"github.com/causeway-mirror/causeway/test/kit/harness"
	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// addStandby starts a second controller and waits until it knows the leader.
func (c *linkedCluster) addStandby(t *testing.T) *harness.Process {
	t.Helper()
	standby := c.newController(t, "standby")
	standby.Start()
	testkit.AwaitTrue(t, func() bool { return statusOf(standby).Leader == c.leader.Name })
	return standby
}

func TestStandbyServesTheWholeAPI(t *testing.T) {
	t.Parallel()
	c := newLinkedCluster(t)
	standby := c.addStandby(t)
	client := &http.Client{
		Timeout: testkit.Timeout, Transport: &http.Transport{DisableKeepAlives: true},
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
	base := standby.API().URL

	leaders := statusOf(standby)
	require.Equal(t, map[status.State]int{status.StateMirroring: 2}, leaders.Route.Partitions)
	require.Equal(t, 2, leaders.Workers)
	for path, want := range map[string]string{
		"/api/v1/status":                     `"id":"standby"`,
		"/api/v1/events?type=leader_changed": `"type":"leader_changed"`, // only the leader has this event
		"/api/v1/history?metric=lag_records": `"items"`,
		"/api/v1/wait":                       `"lag_records":0`,
		"/topics":                            c.topic,
	} {
		require.Contains(t, standby.API().Require(http.StatusOK, http.MethodGet, path, ""), want, path)
	}

	request, err := http.NewRequestWithContext(t.Context(), http.MethodGet, base+"/api/v1/events?type=worker_lost", http.NoBody)
	require.NoError(t, err)
	request.Header.Set("Accept", "text/event-stream")
	stream, err := client.Do(request)
	require.NoError(t, err)
	defer stream.Body.Close()
	require.Equal(t, "text/event-stream", stream.Header.Get("Content-Type"))

	write, err := client.Post(base+"/api/v1/topics/"+c.topic+"/partitions/1/move", "application/json", strings.NewReader(`{"worker":"w_1"}`))
	require.NoError(t, err)
	require.NoError(t, write.Body.Close())
	require.Equal(t, http.StatusAccepted, write.StatusCode)
	require.Equal(t, map[int]string{0: "w_1", 1: "w_1"}, owners(standby, c.topic))

	c.workers[1].Stop()
	lines := bufio.NewScanner(stream.Body)
	for lines.Text() != "event: worker_lost" {
		require.True(t, lines.Scan(), "the stream ended: %v", lines.Err())
	}

	c.leader.Kill() // the killed leader's ZooKeeper session remains until it expires
	own := statusOf(standby).Route
	require.True(t, own.Partial, "%+v", own)
	require.False(t, own.Healthy)
	c.connect(t)
	require.NoError(t, c.session.Delete(t.Context(), "/"+c.cluster+"/CONTROLLER/LEADER", helix.AnyVersion)) // as at the expiry
	testkit.AwaitTrue(t, func() bool { return statusOf(standby).Leader == standby.Name })
}

func TestAnyControllerTranslatesAllPartitions(t *testing.T) {
	t.Parallel()
	c := newLinkedCluster(t)
	standby, group := c.addStandby(t), kafkatest.Name(t, "group")
	var committed kadm.Offsets
	for p := range int32(2) {
		committed.AddOffset(c.topic, p, 7, -1)
	}
	require.NoError(t, kadm.NewClient(c.kafka.Client(t)).CommitAllOffsets(t.Context(), group, committed))
	translate := func(base harness.API, args ...string) (code int, found []route.Translation) {
		result := base.CLI(append([]string{"offsets", "translate", "-o", "json"}, args...)...)
		require.NoError(t, json.Unmarshal([]byte(result.Stdout), &found), result)
		return result.Code, found
	}

	for _, base := range []harness.API{c.leader.API(), standby.API()} {
		code, found := translate(base, "--group", group)
		require.Zero(t, code)
		require.Len(t, found, 2)
		for _, one := range found {
			require.True(t, one.Exact)
			require.EqualValues(t, 7, one.TargetOffset)
		}
		code, found = translate(base, "--topic", c.topic, "--partition", "1", "--offset", "9")
		require.Zero(t, code)
		require.EqualValues(t, 9, found[0].TargetOffset)
	}

	body := c.workers[0].API().Body("/api/v1/offsets/translate?group=" + group)
	require.Contains(t, body, `"partial":true`)
	code, found := translate(c.workers[0].API(), "--group", group)
	require.Equal(t, 1, code)
	require.Len(t, found, 1)

	c.links["target"][1].Refuse()
	code, found = translate(standby.API(), "--group", group)
	require.Equal(t, 1, code)
	require.Len(t, found, 2)
	require.EqualValues(t, 7, found[0].TargetOffset)
	require.EqualValues(t, -1, found[1].TargetOffset)
	require.Contains(t, found[1].Reason, "w_2")
}
