package javahelix

import (
	"context"
	"maps"
	"slices"
	"strconv"
	"testing"

	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// Controller is a Java controller of one cluster.
type Controller struct {
	t    testing.TB
	peer *Peer
	id   []string // cluster and name
	gone bool
}

// Controller starts a controller and stops it when the test ends. It becomes the leader if the cluster has none.
func (p *Peer) Controller(t testing.TB, cluster, name string) *Controller {
	t.Helper()
	c := &Controller{t: t, peer: p, id: []string{cluster, name}}
	p.must(t, "controller.start", c.id...)
	t.Cleanup(c.Stop)
	return c
}

// Stop disconnects the controller. It is safe to call again or after the process has exited.
func (c *Controller) Stop() {
	c.t.Helper()
	if c.gone || !c.peer.Running() {
		return
	}
	c.gone = true
	stop(c.t, c.peer, "controller.stop", c.id)
}

// IsLeader reports whether the controller considers itself the leader.
func (c *Controller) IsLeader() bool {
	c.t.Helper()
	return c.peer.must(c.t, "controller.leads", c.id...)[0] == "true"
}

// Participant is a Java participant of one cluster.
type Participant struct {
	t    testing.TB
	peer *Peer
	id   []string // cluster and instance
	gone bool
}

// Participant adds a running instance to a cluster and stops it when the test ends.
func (p *Peer) Participant(t testing.TB, cluster, instance string) *Participant {
	t.Helper()
	part := &Participant{t: t, peer: p, id: []string{cluster, instance}}
	p.must(t, "participant.start", part.id...)
	t.Cleanup(part.Stop)
	return part
}

// Stop disconnects the instance. It is safe to call again or after the process has exited.
func (p *Participant) Stop() {
	p.t.Helper()
	if p.gone || !p.peer.Running() {
		return
	}
	p.gone = true
	stop(p.t, p.peer, "participant.stop", p.id)
}

// Session returns the instance's session ID in Helix's format.
func (p *Participant) Session() string {
	p.t.Helper()
	return p.peer.must(p.t, "participant.session", p.id...)[0]
}

// Hold blocks a state transition of one partition until the test calls Fail or Succeed for that transition.
func (p *Participant) Hold(partition, from, to string) {
	p.t.Helper()
	p.behave(partition, from, to, "hold")
}

// Fail makes a transition of one partition fail from now on.
func (p *Participant) Fail(partition, from, to string) {
	p.t.Helper()
	p.behave(partition, from, to, "fail")
}

// Succeed undoes Hold or Fail.
func (p *Participant) Succeed(partition, from, to string) {
	p.t.Helper()
	p.behave(partition, from, to, "")
}

func (p *Participant) behave(partition, from, to, how string) {
	p.t.Helper()
	p.peer.must(p.t, "participant.behave", p.id[0], p.id[1], partition, from, to, how)
}

// Transitions returns the instance's state model calls so far, oldest first.
func (p *Participant) Transitions() []Transition {
	p.peer.mu.Lock()
	defer p.peer.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(p.peer.transitions), func(tr Transition) bool {
		return tr.Cluster != p.id[0] || tr.Instance != p.id[1]
	})
}

// stop disconnects a Java controller or participant. It also works during test cleanup, when the test's context is
// already canceled.
func stop(t testing.TB, p *Peer, verb string, id []string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.WithoutCancel(t.Context()), testkit.Timeout)
	defer cancel()
	if _, err := p.Call(ctx, verb, id...); err != nil && p.Running() {
		t.Error(err)
	}
}

// Admin is the Java admin client for one cluster. All methods except Try fail the test on error.
type Admin struct {
	t       testing.TB
	peer    *Peer
	cluster string
}

// Admin returns the admin client for a cluster, which need not exist yet.
func (p *Peer) Admin(t testing.TB, cluster string) Admin {
	t.Helper()
	return Admin{t: t, peer: p, cluster: cluster}
}

// Do runs a command of java/Admin.java on the cluster.
func (a Admin) Do(verb string, args ...string) []string {
	a.t.Helper()
	return a.peer.must(a.t, "admin."+verb, append([]string{a.cluster}, args...)...)
}

// Try is like Do, but returns the error.
func (a Admin) Try(verb string, args ...string) ([]string, error) {
	return a.peer.Call(a.t.Context(), "admin."+verb, append([]string{a.cluster}, args...)...)
}

// AddCluster creates the cluster with the OnlineOffline state model and the given configuration.
func (a Admin) AddCluster(config map[string]string) {
	a.t.Helper()
	var flags []string
	for _, key := range slices.Sorted(maps.Keys(config)) {
		flags = append(flags, key+"="+config[key])
	}
	a.Do("addCluster", flags...)
}

// AddResource adds a resource with the given ideal state. NUM_PARTITIONS and the mode fields are optional.
func (a Admin) AddResource(resource string, ideal Record) {
	a.t.Helper()
	a.Do("addResource", append([]string{resource}, ideal.fields()...)...)
}

// SetIdealState replaces a resource's ideal state.
func (a Admin) SetIdealState(resource string, ideal Record) {
	a.t.Helper()
	a.Do("setIdealState", append([]string{resource}, ideal.fields()...)...)
}

// DropResource removes a resource.
func (a Admin) DropResource(resource string) {
	a.t.Helper()
	a.Do("dropResource", resource)
}

// EnableInstance enables or disables an instance.
func (a Admin) EnableInstance(instance string, enabled bool) {
	a.t.Helper()
	a.Do("enableInstance", instance, strconv.FormatBool(enabled))
}

// EnablePartition enables or disables one partition on an instance.
func (a Admin) EnablePartition(instance, resource, partition string, enabled bool) {
	a.t.Helper()
	a.Do("enablePartition", instance, resource, partition, strconv.FormatBool(enabled))
}

// EnableResource enables or disables a resource.
func (a Admin) EnableResource(resource string, enabled bool) {
	a.t.Helper()
	a.Do("enableResource", resource, strconv.FormatBool(enabled))
}

// ResetPartition sends a replica in ERROR back to OFFLINE.
func (a Admin) ResetPartition(instance, resource, partition string) {
	a.t.Helper()
	a.Do("resetPartition", instance, resource, partition)
}

// IdealState reads a resource's ideal state. The maps are nil if it does not exist.
func (a Admin) IdealState(resource string) Record {
	a.t.Helper()
	return parseRecord(a.Do("idealState", resource))
}

// ExternalView reads a resource's external view. The maps are nil if it does not exist.
func (a Admin) ExternalView(resource string) Record {
	a.t.Helper()
	return parseRecord(a.Do("externalView", resource))
}
