package helix

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"
)

// snapshotBuilder builds a snapshot from short text descriptions.
type snapshotBuilder struct{ *snapshot }

// newSnapshotBuilder starts with the given live instances. The session of instance x is "s-x".
func newSnapshotBuilder(live ...string) snapshotBuilder {
	w := snapshotBuilder{newSnapshot()}
	for _, name := range live {
		w.setLive(name, &liveNode{session: "s-" + name, batches: true})
	}
	return w
}

// ideal sets the ideal state from text such as "0:a=ONLINE 1:b=ONLINE,c=ONLINE".
func (w snapshotBuilder) ideal(text string, fields ...string) snapshotBuilder {
	is := NewIdealState("t", 2, 1)
	for _, field := range fields {
		key, value, _ := strings.Cut(field, "=")
		is.Record.Simple[key] = value
		if value == "" {
			delete(is.Record.Simple, key)
		}
	}
	for word := range strings.FieldsSeq(text) {
		partition, replicas, _ := strings.Cut(word, ":")
		is.Record.Map[partition] = map[string]string{}
		for replica := range strings.SplitSeq(replicas, ",") {
			if instance, state, ok := strings.Cut(replica, "="); ok {
				is.Record.Map[partition][instance] = state
			}
		}
	}
	w.setIdeal("t", newIdeal(is.Record, 0))
	return w
}

// has sets the current states of an instance from text such as "0=ONLINE 1=ERROR".
func (w snapshotBuilder) has(instance, text string) snapshotBuilder {
	h := &reportedStates{states: map[string]State{}, factory: DefaultFactory}
	for word := range strings.FieldsSeq(text) {
		partition, state, _ := strings.Cut(word, "=")
		h.states[partition] = State(state)
	}
	w.setReported("t", instance, h)
	return w
}

// config disables partitions of an instance, or the whole instance for "*".
func (w snapshotBuilder) config(instance string, partitions ...string) snapshotBuilder {
	r := NewRecord(instance)
	r.Simple[keyEnabled] = strconv.FormatBool(!slices.Contains(partitions, "*"))
	r.Map[keyDisabledPartition] = map[string]string{"t": strings.Join(partitions, ",")}
	w.setConfig(instance, newInstanceNode(instance, r))
	return w
}

// sent adds a message to an instance's queue.
func (w snapshotBuilder) sent(instance, session string, from, to State, partitions ...string) snapshotBuilder {
	m := &Message{Type: msgTransition, Target: instance, TargetSession: session, Resource: "t", Partitions: partitions, From: from, To: to}
	w.setQueued(instance, fmt.Sprint("m", len(w.queues[instance])), m, false)
	return w
}

func (w snapshotBuilder) decided() []string {
	var lines []string
	for _, t := range w.decide("t") {
		line := fmt.Sprintf("%s %s %s>%s", t.instance, t.partition, t.from, t.to)
		if t.batch {
			line += " batch"
		}
		lines = append(lines, line)
	}
	return lines
}

func TestDecide(t *testing.T) {
	t.Parallel()
	for _, row := range []struct {
		name    string
		builder snapshotBuilder
		want    []string
	}{
		{"no resource", newSnapshotBuilder("a"), nil},
		{"a new topic", newSnapshotBuilder("a", "b").ideal("0:a=ONLINE 1:b=ONLINE"), []string{"a 0 OFFLINE>ONLINE", "b 1 OFFLINE>ONLINE"}},
		{"partitions are ordered as numbers", newSnapshotBuilder("a").ideal("2:a=ONLINE 10:a=ONLINE"), []string{"a 2 OFFLINE>ONLINE", "a 10 OFFLINE>ONLINE"}},
		{"current state matches the ideal state", newSnapshotBuilder("a").ideal("0:a=ONLINE").has("a", "0=ONLINE"), nil},
		{"an instance that is not live gets no messages", newSnapshotBuilder("a").ideal("0:b=ONLINE"), nil},
		{"lower case in an ideal state", newSnapshotBuilder("a").ideal("0:a=online"), []string{"a 0 OFFLINE>ONLINE"}},
		{"a blacklisted partition", newSnapshotBuilder("a").ideal("0:a=OFFLINE").has("a", "0=ONLINE"), []string{"a 0 ONLINE>OFFLINE"}},
		{"a blacklisted partition that was never ONLINE", newSnapshotBuilder("a").ideal("0:a=OFFLINE"), nil},
		{"an unknown partition is not dropped", newSnapshotBuilder("a").ideal("0:a=DROPPED"), nil},
		{
			"a move: the old owner stops first", newSnapshotBuilder("a", "b").ideal("0:b=ONLINE").has("a", "0=ONLINE"), []string{"a 0 ONLINE>OFFLINE"},
		},
		{
			"a move: the old owner's message is still pending",
			newSnapshotBuilder("a", "b").ideal("0:b=ONLINE").has("a", "0=OFFLINE").sent("a", "s-a", Online, Offline, "0"), nil,
		},
		{
			"a move: the old owner is OFFLINE", newSnapshotBuilder("a", "b").ideal("0:b=ONLINE").has("a", "0=OFFLINE"),
			[]string{"a 0 OFFLINE>DROPPED", "b 0 OFFLINE>ONLINE"},
		},
		{
			"a move: the old owner is dead", newSnapshotBuilder("b").ideal("0:b=ONLINE"), []string{"b 0 OFFLINE>ONLINE"},
		},
		{
			"a move: the old owner is in ERROR", newSnapshotBuilder("a", "b").ideal("0:b=ONLINE").has("a", "0=ERROR"),
			[]string{"a 0 ERROR>DROPPED", "b 0 OFFLINE>ONLINE"},
		},
		{"a pending transition must finish first", newSnapshotBuilder("a").ideal("0:a=OFFLINE").has("a", "0=ONLINE").sent("a", "s-a", Offline, Online, "0"), nil},
		{
			"a batch message covers each of its partitions",
			newSnapshotBuilder("a").ideal("0:a=ONLINE 1:a=ONLINE 2:a=ONLINE").sent("a", "s-a", Offline, Online, "0", "2"),
			[]string{"a 1 OFFLINE>ONLINE"},
		},
		{
			"messages for an earlier session are ignored", newSnapshotBuilder("a").ideal("0:a=ONLINE").sent("a", "old", Offline, Online, "0"),
			[]string{"a 0 OFFLINE>ONLINE"},
		},
		{"a deleted resource", newSnapshotBuilder("a").has("a", "0=ONLINE 1=OFFLINE 2=ERROR"), []string{
			"a 2 ERROR>DROPPED", "a 1 OFFLINE>DROPPED", "a 0 ONLINE>OFFLINE",
		}},
		{"a deleted resource on a disabled instance", newSnapshotBuilder("a").has("a", "0=OFFLINE").config("a", "*"), []string{"a 0 OFFLINE>DROPPED"}},
		{"a disabled instance", newSnapshotBuilder("a").ideal("0:a=ONLINE 1:a=ONLINE").has("a", "0=ONLINE").config("a", "*"), []string{"a 0 ONLINE>OFFLINE"}},
		{"ERROR on a disabled instance", newSnapshotBuilder("a").ideal("0:a=ONLINE").has("a", "0=ERROR").config("a", "*"), nil},
		{"a disabled partition", newSnapshotBuilder("a").ideal("0:a=ONLINE 1:a=ONLINE").has("a", "0=ONLINE 1=ONLINE").config("a", "1"), []string{"a 1 ONLINE>OFFLINE"}},
		{"an unassigned partition on a disabled instance stays OFFLINE", newSnapshotBuilder("a").ideal("").has("a", "0=OFFLINE").config("a", "*"), nil},
		{"a disabled resource", newSnapshotBuilder("a").ideal("0:a=ONLINE", "HELIX_ENABLED=false").has("a", "0=ONLINE"), []string{"a 0 ONLINE>OFFLINE"}},
		{"a partition stays in ERROR until it is reset", newSnapshotBuilder("a").ideal("0:a=ONLINE").has("a", "0=ERROR"), nil},
		{"an unassigned partition in ERROR is dropped", newSnapshotBuilder("a").ideal("").has("a", "0=ERROR"), []string{"a 0 ERROR>DROPPED"}},
		{
			"two replicas", newSnapshotBuilder("a", "b").ideal("0:a=ONLINE,b=ONLINE", "REPLICAS=2"), []string{"a 0 OFFLINE>ONLINE", "b 0 OFFLINE>ONLINE"},
		},
		{"two assignments with a limit of one replica", newSnapshotBuilder("a", "b").ideal("0:a=ONLINE,b=ONLINE"), []string{"a 0 OFFLINE>ONLINE"}},
		{"no replica", newSnapshotBuilder("a").ideal("0:a=ONLINE", "REPLICAS=0"), nil},
		{"REPLICAS defaults to the replica count of the first partition", newSnapshotBuilder("a", "b").ideal("0:a=ONLINE,b=ONLINE 1:a=ONLINE", "REPLICAS="), []string{
			"a 0 OFFLINE>ONLINE", "a 1 OFFLINE>ONLINE", "b 0 OFFLINE>ONLINE",
		}},
		{"a replica for each live instance", newSnapshotBuilder("a", "b").ideal("0:a=ONLINE,b=ONLINE", "REPLICAS=ANY_LIVEINSTANCE"), []string{
			"a 0 OFFLINE>ONLINE", "b 0 OFFLINE>ONLINE",
		}},
		{"another mode", newSnapshotBuilder("a").ideal("0:a=ONLINE", "REBALANCE_MODE=SEMI_AUTO").has("a", "1=ONLINE"), nil},
		{"another model", newSnapshotBuilder("a").ideal("0:a=ONLINE", "STATE_MODEL_DEF_REF=MasterSlave").has("a", "1=ONLINE"), nil},
		{
			"a federated partition", newSnapshotBuilder("a").ideal("@src@dst@0:a=ONLINE"), []string{"a @src@dst@0 OFFLINE>ONLINE"},
		},
		{
			"drops are not batched", newSnapshotBuilder("a").ideal("0:a=ONLINE 1:a=ONLINE", "BATCH_MESSAGE_MODE=true").has("a", "2=OFFLINE 3=OFFLINE 4=ONLINE 5=ONLINE"),
			[]string{
				"a 2 OFFLINE>DROPPED", "a 3 OFFLINE>DROPPED", "a 0 OFFLINE>ONLINE batch", "a 1 OFFLINE>ONLINE batch",
				"a 4 ONLINE>OFFLINE batch", "a 5 ONLINE>OFFLINE batch",
			},
		},
	} {
		t.Run(row.name, func(t *testing.T) {
			t.Parallel()
			require.Equal(t, row.want, row.builder.decided())
		})
	}
}

func TestBatchSupportDependsOnHelixVersion(t *testing.T) {
	t.Parallel()
	for version, want := range map[string]bool{
		"0.6.8": true, "0.6.1": true, "helix-0.6.8": true, "1.4.3": true, "2.0.2-SNAPSHOT": true, "0.6.0": false, "0.5.28": false, "": false, "0.6": false,
		"0.7.x": true, "0.10.0": true,
	} {
		r := NewRecord("a")
		r.Simple[keyHelixVersion] = version
		require.Equal(t, want, newLive(r, Stat{Owner: "1"}).batches, version)
	}
}

func TestView(t *testing.T) {
	t.Parallel()
	w := newSnapshotBuilder("a", "b").ideal("0:a=ONLINE 1:b=ONLINE").has("a", "0=ONLINE").has("b", "1=ERROR")
	v := w.view("t", nil)
	require.Equal(t, map[string]map[string]string{"0": {"a": "ONLINE"}, "1": {"b": "ERROR"}}, v.Map)
	require.Equal(t, map[string]string{
		"BUCKET_SIZE": "0", "IDEAL_STATE_MODE": "CUSTOMIZED", "MAX_PARTITIONS_PER_INSTANCE": "2", "NUM_PARTITIONS": "2",
		"REBALANCE_MODE": "CUSTOMIZED", "REPLICAS": "1", "STATE_MODEL_DEF_REF": "OnlineOffline", "STATE_MODEL_FACTORY_NAME": "DEFAULT",
	}, v.Simple)

	w.setLive("a", nil)
	require.Equal(t, map[string]map[string]string{"1": {"b": "ERROR"}}, w.view("t", v).Map, "the view contains only live instances")
	w.setIdeal("t", nil)
	require.Equal(t, v.Simple, w.view("t", v).Simple, "simple fields are kept after the ideal state is deleted")
	w.setReported("t", "b", nil)
	require.Nil(t, w.view("t", v), "the view is deleted when no instance has a partition")

	require.Nil(t, newSnapshotBuilder("a").ideal("0:a=ONLINE", "EXTERNAL_VIEW_DISABLED=true").has("a", "0=ONLINE").view("t", nil))
	require.Empty(t, newSnapshotBuilder().ideal("0:a=ONLINE").view("t", nil).Map, "a new resource has an empty view")
	require.Same(t, v, newSnapshotBuilder().ideal("0:a=ONLINE", "REBALANCE_MODE=FULL_AUTO").view("t", v), "the view of an unsupported resource is unchanged")
}

func TestStaleMessageDetection(t *testing.T) {
	t.Parallel()
	w := newSnapshotBuilder("a").has("a", "0=ONLINE 1=OFFLINE").sent("a", "s-a", Offline, Online, "0").sent("a", "s-a", Offline, Online, "0", "1").
		sent("a", "old", Offline, Online, "1").sent("a", "s-a", Offline, Online, "2").sent("b", "s-b", Online, Offline, "0")
	var got []bool
	for i := range 4 {
		got = append(got, w.isStale("a", w.queues["a"][fmt.Sprint("m", i)]))
	}
	require.Equal(t, []bool{true, false, true, false}, got)
	require.False(t, w.isStale("b", w.queues["b"]["m0"]), "the queue of an instance that is not live is ignored")
}

func TestOnlyAffectedResourcesAreMarkedDirty(t *testing.T) {
	t.Parallel()
	w := newSnapshotBuilder("a", "b")
	for i := range 100 {
		is := NewIdealState(fmt.Sprint("t", i), 1, 1)
		is.Assign("0", map[bool]string{true: "a", false: "b"}[i < 3], Online)
		w.setIdeal(is.Resource(), newIdeal(is.Record, 0))
	}
	marked := func(change func()) int {
		clear(w.dirty)
		change()
		return len(w.dirty)
	}
	require.Equal(t, 1, marked(func() { w.setReported("t5", "b", &reportedStates{}) }))
	require.Equal(t, 3, marked(func() { w.setLive("a", nil) }))
	require.Equal(t, 0, marked(func() { w.setLive("c", &liveNode{session: "1"}) }))
	require.Equal(t, 97, marked(func() { w.setConfig("b", nil) }))
	require.Equal(t, 0, marked(func() { w.setLive("b", &liveNode{session: "s-b", batches: true}) }), "the instance is unchanged")
	w.setQueued("b", "m", &Message{Resource: "t7", Partitions: []string{"0"}}, false)
	require.Equal(t, 1, marked(func() { w.setQueued("b", "m", nil, true) }))
	require.Empty(t, w.pending)
}

// This test simulates a cluster. Ideal states change, and participants process their queues in random order, report
// their states, crash and restart. The controller learns of these changes after varying delays. A partition must never
// be ONLINE on two instances, and the cluster must converge to the ideal state once the changes stop.
func TestHandoverNeverHasTwoOwners(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(t *rapid.T) {
		p := newSimulation(rapid.IntRange(2, 4).Draw(t, "instances"), rapid.IntRange(1, 4).Draw(t, "partitions"))
		for range rapid.IntRange(1, 120).Draw(t, "steps") {
			p.step(rapid.IntRange(0, 9).Draw(t, "action"), rapid.IntRange(0, 1000).Draw(t, "instance"),
				rapid.IntRange(0, 1000).Draw(t, "index"))
			require.Empty(t, p.multiplyOwned())
		}
		for name := range p.members {
			p.restart(name)
		}
		for range 100 {
			p.observe(nil)
			p.decide()
			for name := range p.members {
				p.work(name, 0)
			}
			require.Empty(t, p.multiplyOwned())
		}
		p.observe(nil)
		require.Empty(t, p.decide(), "the cluster converges")
		for partition, replicas := range p.assigned {
			for name, state := range replicas {
				have, ok := p.members[name].real[partition]
				require.Equal(t, state, string(map[bool]State{true: have, false: Offline}[ok]))
			}
		}
		for name, m := range p.members {
			for partition := range m.real {
				require.Contains(t, p.assigned[partition], name, "unassigned partitions are dropped")
			}
		}
	})
}

// simulation is an in-memory cluster with one resource.
type simulation struct {
	builder  snapshotBuilder
	members  map[string]*simulatedMember
	assigned map[string]map[string]string
	names    []string
	ids      int
}

// simulatedMember is a participant with its session, its actual partition states and its queue.
type simulatedMember struct {
	session int
	real    map[string]State
	queue   map[string]*Message
}

func newSimulation(instances, partitions int) *simulation {
	p := &simulation{builder: newSnapshotBuilder(), members: map[string]*simulatedMember{}, assigned: map[string]map[string]string{}}
	for i := range instances {
		name := fmt.Sprint("w", i)
		p.names = append(p.names, name)
		p.members[name] = &simulatedMember{real: map[string]State{}, queue: map[string]*Message{}}
		p.restart(name)
	}
	for i := range partitions {
		p.assigned[strconv.Itoa(i)] = map[string]string{"w0": string(Online)}
	}
	p.observe(nil)
	return p
}

// restart gives a crashed member a new session in which all its partitions are OFFLINE.
func (p *simulation) restart(name string) {
	m := p.members[name]
	if m.session > 0 {
		return
	}
	p.ids++
	m.session = p.ids
	for partition := range m.real {
		m.real[partition] = Offline
	}
}

func (p *simulation) step(label, instance, index int) {
	name, partition := p.names[instance%len(p.names)], strconv.Itoa(index%len(p.assigned))
	switch label {
	case 0, 1:
		state := Online
		if instance%7 == 0 {
			state = Offline
		}
		p.assigned[partition] = map[string]string{name: string(state)}
	case 2:
		if index%3 == 0 { // crash: the partitions stop before the session expires
			p.members[name].session, p.members[name].real = 0, map[string]State{}
		} else {
			p.restart(name)
		}
	case 3, 4, 5:
		p.work(name, index)
	case 6, 7:
		p.observe(&name)
	default:
		p.decide()
	}
}

// work executes one message and deletes it.
func (p *simulation) work(name string, index int) {
	m := p.members[name]
	ids := slices.Sorted(maps.Keys(m.queue))
	if m.session == 0 || len(ids) == 0 {
		return
	}
	id := ids[index%len(ids)]
	message := m.queue[id]
	delete(m.queue, id)
	if message.TargetSession != strconv.Itoa(m.session) {
		return
	}
	for _, partition := range message.Partitions {
		current, ok := m.real[partition]
		if !ok {
			current = Offline
		}
		switch {
		case current != message.From:
		case message.To == Dropped:
			delete(m.real, partition)
		default:
			m.real[partition] = message.To
		}
	}
}

// observe updates the controller's copy of the state of one participant, or of the whole cluster if only is nil.
func (p *simulation) observe(only *string) {
	for name, m := range p.members {
		if only != nil && *only != name {
			continue
		}
		if m.session == 0 {
			p.builder.setLive(name, nil)
			continue
		}
		p.builder.setLive(name, &liveNode{session: strconv.Itoa(m.session), batches: true})
		p.builder.setReported("t", name, &reportedStates{states: maps.Clone(m.real), factory: DefaultFactory})
		for id := range p.builder.queues[name] {
			if m.queue[id] == nil {
				p.builder.setQueued(name, id, nil, true)
			}
		}
		for id, message := range m.queue {
			p.builder.setQueued(name, id, message, false)
		}
	}
	if only == nil {
		is := NewIdealState("t", len(p.assigned), 1)
		maps.Copy(is.Record.Map, p.assigned)
		p.builder.setIdeal("t", newIdeal(is.Record.Clone(), 0))
	}
}

// decide computes the transitions from the snapshot and queues their messages.
func (p *simulation) decide() []transition {
	all := p.builder.decide("t")
	for _, t := range all {
		p.ids++
		id := fmt.Sprintf("m%06d", p.ids)
		message := &Message{
			Type: msgTransition, Target: t.instance, TargetSession: t.session, Resource: "t", Partitions: []string{t.partition}, From: t.from, To: t.to,
		}
		p.members[t.instance].queue[id] = message
		p.builder.setQueued(t.instance, id, message, false)
	}
	return all
}

// multiplyOwned returns the partitions that are ONLINE on more than one member.
func (p *simulation) multiplyOwned() []string {
	owners := map[string]int{}
	for _, m := range p.members {
		for partition, state := range m.real {
			if state == Online {
				owners[partition]++
			}
		}
	}
	var all []string
	for partition, n := range owners {
		if n > 1 {
			all = append(all, partition)
		}
	}
	return all
}
