package coordination

import (
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/kv"
	"github.com/causeway-mirror/causeway/internal/kv/bolt"
)

// scriptedGroup is a Group whose members the test changes, together with its store.
type scriptedGroup struct {
	store   kv.Store
	members map[string]*Node // nil for a member that is no node
	evicted []*Node          // they run, but cannot reach the group
}

func (*scriptedGroup) String() string { return "the scripted group" }

func (*scriptedGroup) keep(context.Context, *Node) {}

func (g *scriptedGroup) rebalance() {
	members := slices.Sorted(maps.Keys(g.members))
	for _, n := range g.members {
		if n != nil {
			n.update(func(s *status) { s.members, s.expired = &members, false })
		}
	}
}

// membershipModel changes two groups at random.
type membershipModel struct {
	t        *testing.T
	random   *rand.Rand
	groups   [2]*scriptedGroup
	configs  []NodeConfig
	admitted map[*Process]bool // a roster has listed the process
}

func (m *membershipModel) join(g *scriptedGroup, n *Node) {
	member := fmt.Sprintf("client#/%d", m.random.Int64()) // a client ID may contain any character
	if n != nil {
		n.register(m.t.Context(), member, time.Second)
	}
	g.members[member] = n
}

func (m *membershipModel) step() {
	g := m.groups[m.random.IntN(2)]
	var member string
	if all := slices.Sorted(maps.Keys(g.members)); len(all) > 0 {
		member = all[m.random.IntN(len(all))]
	}
	switch n, action := g.members[member], m.random.IntN(9); {
	case action < 2 || len(m.configs) == 0: // a process starts; its ID may be in use, and its clock may be wrong
		cfg := NodeConfig{Process: NewProcess(), ID: strconv.Itoa(m.random.IntN(4)), Worker: true, Candidate: m.random.IntN(4) > 0}
		cfg.Process.session, cfg.Process.started = strconv.FormatInt(m.random.Int64(), 10), time.Now().Add(-time.Duration(m.random.IntN(4))*time.Second)
		m.configs = append(m.configs, cfg)
		fallthrough
	case action == 2: // a recent process joins a group, perhaps for the second time
		cfg := m.configs[len(m.configs)-1-m.random.IntN(min(2, len(m.configs)))]
		n = NewNode(m.t.Context(), cfg, g.store, g, hclog.NewNullLogger())
		m.t.Cleanup(n.Close)
		n.Join()
		m.join(g, n)
	case action == 3:
		m.join(g, nil)
	case action == 4 && len(g.evicted) > 0:
		m.join(g, g.evicted[0])
		g.evicted = g.evicted[1:]
	case action == 5:
		require.NoError(m.t, g.store.Put(m.t.Context(), map[string][]byte{keyNode + memberName(member): nil}))
		return
	case n == nil:
		delete(g.members, member)
	case action == 6:
		n.update(func(s *status) { s.expired = true })
		g.evicted = append(g.evicted, n)
		delete(g.members, member)
	default:
		n.Close()
		delete(g.members, member)
	}
	g.rebalance()
}

// settle lets the refused nodes leave, and waits until nothing changes.
func (m *membershipModel) settle(g *scriptedGroup) {
	for before := -1; before != len(g.members); {
		before = len(g.members)
		time.Sleep(time.Second) // the clock is simulated
		maps.DeleteFunc(g.members, func(_ string, n *Node) bool {
			if n == nil {
				return false
			}
			s, _ := n.snapshot()
			require.False(m.t, s.refused != nil && m.admitted[n.cfg.Process], "a process was refused after it was admitted")
			return s.refused != nil
		})
		if before != len(g.members) {
			g.rebalance()
		}
	}
}

func (m *membershipModel) check(g *scriptedGroup) {
	var common *roster
	sessions := map[string]bool{}
	for _, n := range g.members {
		if n == nil {
			continue
		}
		s, _ := n.snapshot()
		sessions[n.session] = true
		if common == nil {
			common = s.roster
		}
		require.Equal(m.t, common, s.roster, "two nodes have different rosters")
		if common.has(n.session) {
			m.admitted[n.cfg.Process] = true
			require.NoError(m.t, n.Problem())
		} else {
			require.ErrorIs(m.t, n.Problem(), ErrDuplicateID)
			require.True(m.t, slices.ContainsFunc(common.Nodes, func(p participant) bool { return p.ID == n.cfg.ID }))
		}
	}
	if common == nil {
		return
	}
	ids, leader := map[string]bool{}, ""
	for _, p := range slices.SortedFunc(slices.Values(common.Nodes), compareAge) {
		require.True(m.t, sessions[p.Session], "the roster lists a process that is no member")
		require.False(m.t, ids[p.ID], "the roster lists an ID twice")
		ids[p.ID] = true
		if leader == "" && p.Candidate {
			leader = p.Session
		}
	}
	require.Equal(m.t, leader, common.Leader, "the oldest candidate does not lead")
	if leader != "" {
		records, err := g.store.Keys(m.t.Context(), keyNode)
		require.NoError(m.t, err)
		require.LessOrEqual(m.t, len(records), len(g.members)+len(g.evicted)+2, "the records of former members are not deleted")
	}
}

func TestRosterInvariantsHoldInRandomSequences(t *testing.T) {
	t.Parallel()
	for seed := range uint64(12) {
		t.Run(strconv.FormatUint(seed, 10), func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				m := &membershipModel{t: t, random: rand.New(rand.NewPCG(seed, 0)), admitted: map[*Process]bool{}}
				for i := range m.groups {
					store, err := bolt.Open(t.TempDir())
					require.NoError(t, err)
					t.Cleanup(func() { require.NoError(t, store.Close()) })
					m.groups[i] = &scriptedGroup{store: store, members: map[string]*Node{}}
				}
				for range 80 {
					m.step()
					for _, g := range m.groups {
						m.settle(g)
						m.check(g)
					}
				}
			})
		})
	}
}

// A process that crashes while its JoinGroup request is pending is a member of the next generation.
func TestProcessWaitsUntilItsCrashedPredecessorHasExpired(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		store, err := bolt.Open(t.TempDir())
		require.NoError(t, err)
		t.Cleanup(func() { require.NoError(t, store.Close()) })
		group := &scriptedGroup{store: store, members: map[string]*Node{}}
		start := func(member string) *Node {
			node := NewNode(t.Context(), NodeConfig{ID: "same", Worker: true}, store, group, hclog.NewNullLogger())
			t.Cleanup(node.Close)
			node.Join()
			node.register(t.Context(), member, time.Second)
			group.members[member] = node
			group.rebalance()
			time.Sleep(time.Second) // the clock is simulated
			return node
		}

		start("crashed").Close()
		successor := start("successor")
		require.ErrorIs(t, successor.Problem(), ErrDuplicateID)

		delete(group.members, "crashed")
		group.rebalance()
		time.Sleep(time.Second)
		require.NoError(t, successor.Problem())
		require.ErrorIs(t, start("duplicate").Problem(), ErrRefused)
	})
}
