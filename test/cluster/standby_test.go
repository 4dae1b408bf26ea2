package cluster_test

import (
	"bufio"
	"encoding/json"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/causeway-mirror/causeway/internal/api"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/test/kafkatest"
)

// addStandby starts a second controller and waits until it knows the leader.
func (c *linkedCluster) addStandby(t *testing.T) *controllerProcess {
	t.Helper()
	standby := newController(t, c.lab, "standby", c.zookeeper.Addr())
	standby.start(t)
	require.Eventually(t, func() bool { return statusOf(t, standby.base).Leader == c.leader.id }, startTimeout, 20*time.Millisecond)
	return standby
}

func TestStandbyServesTheWholeAPI(t *testing.T) {
	t.Parallel()
	c := newLinkedCluster(t)
	standby := c.addStandby(t)
	client := &http.Client{
		Timeout: startTimeout, Transport: &http.Transport{DisableKeepAlives: true},
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}

	leaders := statusOf(t, standby.base)
	require.Equal(t, map[status.State]int{status.StateMirroring: 2}, leaders.Route.Partitions)
	require.Equal(t, 2, leaders.Workers)
	for path, want := range map[string]string{
		"/api/v1/status":                     `"id":"standby"`,
		"/api/v1/events?type=leader_changed": `"type":"leader_changed"`, // only the leader has this event
		"/api/v1/history?metric=lag_records": `"items"`,
		"/api/v1/wait":                       `"lag_records":0`,
		"/topics":                            c.topic,
	} {
		code, body := get(t, standby.base+path)
		require.Equal(t, http.StatusOK, code, "%s: %s", path, body)
		require.Contains(t, body, want, path)
	}

	request, err := http.NewRequestWithContext(t.Context(), http.MethodGet, standby.base+"/api/v1/events?type=worker_lost", http.NoBody)
	require.NoError(t, err)
	request.Header.Set("Accept", "text/event-stream")
	stream, err := client.Do(request)
	require.NoError(t, err)
	defer stream.Body.Close()
	require.Equal(t, "text/event-stream", stream.Header.Get("Content-Type"))

	write, err := client.Post(standby.base+"/api/v1/topics/"+c.topic+"/partitions/1/move", "application/json", strings.NewReader(`{"worker":"w_1"}`))
	require.NoError(t, err)
	require.NoError(t, write.Body.Close())
	require.Equal(t, http.StatusAccepted, write.StatusCode)
	require.Equal(t, map[int]string{0: "w_1", 1: "w_1"}, standby.owners(t, c.topic))

	c.workers[1].stop(t)
	lines := bufio.NewScanner(stream.Body)
	for lines.Text() != "event: worker_lost" {
		require.True(t, lines.Scan(), "the stream ended: %v", lines.Err())
	}

	c.leader.kill(t) // the killed leader's ZooKeeper session remains until it expires
	own := statusOf(t, standby.base).Route
	require.True(t, own.Partial, "%+v", own)
	require.False(t, own.Healthy)
	require.Eventually(t, func() bool { return statusOf(t, standby.base).Leader == standby.id }, startTimeout, 50*time.Millisecond)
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
	translate := func(base string, args ...string) (code int, found []api.Translation) {
		code, out := runCLI(t, base, append([]string{"offsets", "translate", "-o", "json"}, args...)...)
		require.NoError(t, json.NewDecoder(strings.NewReader(out)).Decode(&found), out)
		return code, found
	}

	for _, base := range []string{c.leader.base, standby.base} {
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

	_, body := get(t, c.workers[0].api(t)+"/api/v1/offsets/translate?group="+group)
	require.Contains(t, body, `"partial":true`)
	code, found := translate(c.workers[0].api(t), "--group", group)
	require.Equal(t, 1, code)
	require.Len(t, found, 1)

	c.links["target"][1].Refuse()
	code, found = translate(standby.base, "--group", group)
	require.Equal(t, 1, code)
	require.Len(t, found, 2)
	require.EqualValues(t, 7, found[0].TargetOffset)
	require.EqualValues(t, -1, found[1].TargetOffset)
	require.Contains(t, found[1].Reason, "w_2")
}
