package helix

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"
)

// offlineTerm returns a Leadership without a ZooKeeper session. Tests pass read results directly to apply.
func offlineTerm() *Leadership {
	cfg := DefaultControllerConfig()
	cfg.Cluster, cfg.Name = "C", "ctrl"
	c := NewController(cfg, ControllerDeps{Log: hclog.NewNullLogger(), Registerer: prometheus.NewRegistry()})
	return newTerm(c, nil, Guard{})
}

// found simulates a successful read of a record. The znode is owned by the session named in the record.
func found(path string, r *Record) readResult {
	return readResult{path: path, exists: true, record: r, stat: Stat{Owner: r.Simple[keySessionID]}}
}

// listed returns the result of listing a directory.
func listed(path string, names ...string) readResult {
	return readResult{path: path, dir: true, exists: true, names: names}
}

func liveRecord(name, session string) *Record {
	r := NewRecord(name)
	r.Simple[keySessionID] = session
	return r
}

// When a transition message is deleted, the controller's cached partition states may be outdated. If the controller
// used them, a partition that has just gone ONLINE would get a second owner.
func TestCurrentStateIsReadAgainAfterMessageDeletion(t *testing.T) {
	t.Parallel()
	term := offlineTerm()
	require.Equal(t, []znodeRef{{"/C/LIVEINSTANCES/a", false}}, term.apply([]readResult{listed("/C/LIVEINSTANCES", "a")}))
	require.Equal(t, []znodeRef{{"/C/INSTANCES/a/CURRENTSTATES/1f", true}, {"/C/INSTANCES/a/MESSAGES", true}},
		term.apply([]readResult{found("/C/LIVEINSTANCES/a", liveRecord("a", "1f"))}))
	m := newTransition(Message{Target: "a", TargetSession: "1f", Resource: "topic", From: Offline, To: Online}, "0")
	term.dispatch.recordSent([]*Message{m}, nil)
	require.Empty(t, term.apply([]readResult{listed("/C/INSTANCES/a/MESSAGES", m.ID)}), "the controller does not read its own messages back")
	require.Equal(t, []znodeRef{{"/C/INSTANCES/a/CURRENTSTATES/1f/topic", false}}, term.apply([]readResult{listed("/C/INSTANCES/a/MESSAGES")}))
}

// Current states that belong to an instance's previous session are ignored.
func TestStatesOfPreviousSessionAreIgnored(t *testing.T) {
	t.Parallel()
	term := offlineTerm()
	states := func(session string) *Record {
		r := NewRecord("topic")
		r.Simple[keySessionID], r.Simple[keyStateModel] = session, OnlineOffline
		r.Map["0"] = map[string]string{keyCurrentState: string(Online)}
		return r
	}
	term.apply([]readResult{found("/C/LIVEINSTANCES/a", liveRecord("a", "1")), found("/C/INSTANCES/a/CURRENTSTATES/1/topic", states("1"))})
	require.Equal(t, []string{"topic"}, term.Resources())
	term.apply([]readResult{found("/C/LIVEINSTANCES/a", liveRecord("a", "2"))})
	require.Empty(t, term.Resources())
	term.apply([]readResult{found("/C/INSTANCES/a/CURRENTSTATES/1/topic", states("1")), found("/C/INSTANCES/a/CURRENTSTATES/2/topic", states("1"))})
	require.Empty(t, term.Resources())
	term.apply([]readResult{found("/C/INSTANCES/a/CURRENTSTATES/2/topic", states("2"))})
	require.Equal(t, []string{"topic"}, term.Resources())
}

// With arbitrary znode contents, the controller does not panic and sends only complete messages.
func TestControllerToleratesArbitraryZnodeContent(t *testing.T) {
	t.Parallel()
	words := rapid.SampledFrom([]string{
		"", "a", "b", "topic", "0", "1", "ONLINE", "offline", "ERROR", "DROPPED", "NOPE", "true", "-1", "99999999999999999999", OnlineOffline,
		modeCustomized, msgTransition, "1f", anySession, "é\x00", keyCurrentState, "0,1", "x/y",
	})
	keys := rapid.SampledFrom([]string{
		keySessionID, keyStateModel, keyStateModelRef, keyRebalanceMode, keyReplicas, keyEnabled, keyDisabledPartition, keyBatchMode, keyMsgType, keyTarget,
		keyTargetSession, keyResource, keyPartition, keyFrom, keyTo, keyHelixVersion, keyFactory, keyExternalViewOff, "OFFLINE-ONLINE_TIMEOUT", "0", "1",
	})
	maps := rapid.MapOfN(keys, words, 0, 8)
	rapid.Check(t, func(t *rapid.T) {
		term := offlineTerm()
		for range rapid.IntRange(1, 40).Draw(t, "readings") {
			instance, resource := rapid.SampledFrom([]string{"a", "b"}).Draw(t, "instance"), rapid.SampledFrom([]string{"topic", "t2"}).Draw(t, "resource")
			path := rapid.SampledFrom([]string{
				"/C/LIVEINSTANCES/" + instance, "/C/CONFIGS/PARTICIPANT/" + instance, "/C/IDEALSTATES/" + resource, "/C/EXTERNALVIEW/" + resource,
				"/C/INSTANCES/" + instance + "/CURRENTSTATES/1f/" + resource, "/C/INSTANCES/" + instance + "/MESSAGES/m1", "/C/CONTROLLER/PAUSE",
				"/C/CONTROLLER/MESSAGES/m2", "/C/CONTROLLER/MAINTENANCE",
			}).Draw(t, "path")
			r := found(path, &Record{
				ID: words.Draw(t, "id"), Simple: maps.Draw(t, "simple"), List: rapid.MapOfN(keys, rapid.SliceOfN(words, 0, 3), 0, 3).Draw(t, "list"),
				Map: rapid.MapOfN(keys, maps, 0, 3).Draw(t, "map"),
			})
			switch rapid.IntRange(0, 9).Draw(t, "kind") {
			case 0:
				r.record = nil
			case 1:
				r.record, r.exists = nil, false
			case 2:
				p := r.parent()
				if p.path == "/C/CONTROLLER" {
					continue
				}
				r = listed(p.path, path[strings.LastIndexByte(path, '/')+1:])
			}
			term.apply([]readResult{r})
		}
		for _, resource := range append(term.snap.resources(), "unknown") {
			for _, m := range term.dispatch.compose(term.snap.decide(resource)) {
				require.Empty(t, m.invalidFields())
				data, err := m.record().Encode()
				require.NoError(t, err)
				require.True(t, json.Valid(data))
			}
			if view := term.snap.view(resource, term.views.written[resource]); view != nil {
				_, err := view.Encode()
				if view.ID != "" {
					require.NoError(t, err)
				}
			}
			term.Resource(resource)
		}
		for instance, queue := range term.snap.queues {
			for _, m := range queue {
				if m != nil {
					term.snap.isStale(instance, m)
				}
			}
		}
		require.NotEmpty(t, fmt.Sprint(term.Instances()))
	})
}
