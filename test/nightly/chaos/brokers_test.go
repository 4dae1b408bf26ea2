package chaos_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"golang.org/x/sync/errgroup"

	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
)

// The brokers that a fault stops. The kind of such a fault is one of these names, a colon, and killed, terminated or
// paused.
const (
	stateLeader = "leader of the state topic"
	coordinator = "group coordinator"
	allBrokers  = "all brokers"
)

// majority returns min.insync.replicas for a cluster that has a replica of every partition on each broker.
func majority(brokers int) int { return brokers/2 + 1 }

// brokerSubject returns the faults of the brokers of one cluster of a deployment.
func brokerSubject(cluster, brokers int) subject {
	of := func(victims, fault string, most time.Duration) kind {
		return kind{victims + ": " + fault, time.Second, most}
	}
	// An outage can last long enough for a healthy verdict to be false.
	s := subject{
		name: fmt.Sprint("brokers-", cluster), rest: 100 * time.Second,
		kinds: []kind{of(allBrokers, killed, noticedWithin+10*time.Second), of(allBrokers, paused, noticedWithin+10*time.Second)},
	}
	if brokers == 1 { // brokers that all stop at once lose their controller, and cannot finish a controlled shutdown
		s.kinds = append(s.kinds, of(allBrokers, terminated, 3*time.Second))
		return s
	}
	s.rest = 35 * time.Second
	for _, victim := range []string{stateLeader, coordinator} {
		s.kinds = append(s.kinds, of(victim, killed, 3*session), of(victim, terminated, 3*session), of(victim, paused, 4*session))
	}
	return s
}

// injectBrokerFault stops brokers of a cluster, starts them again, and waits until the replicas are in sync.
func (d *deployment) injectBrokerFault(ctx context.Context, cluster int, a action) error {
	c := d.clusters[cluster]
	victims, fault, _ := strings.Cut(a.kind, ": ")
	a.kind = fault
	brokers := c.Brokers()
	if victims != allBrokers {
		id, err := brokerWithRole(ctx, c, victims)
		if err != nil {
			return err
		}
		brokers = brokers[id : id+1]
	} else if fault != terminated { // a broker responds during its controlled shutdown
		d.outages[cluster].Store(new(time.Now()))
		ended := time.AfterFunc(a.duration, func() { d.outages[cluster].Store(nil) })
		defer ended.Stop()
	}
	var all errgroup.Group // a broker cannot start without a majority of the controllers
	for _, b := range brokers {
		all.Go(func() error { return injectServerFault(ctx, b, a) })
	}
	err := all.Wait()
	d.outages[cluster].Store(nil)
	if err != nil {
		return err
	}
	return inSync(ctx, c)
}

// brokerWithRole returns the ID of the broker that leads the state topic, or that coordinates the group of the processes.
func brokerWithRole(ctx context.Context, c *kafkatest.Cluster, role string) (id int32, err error) {
	err = admin(ctx, c, func(ctx context.Context, adm *kadm.Client) error {
		if role == coordinator {
			groups, err := adm.ListGroups(ctx)
			for _, g := range groups {
				id = g.Coordinator
				if g.ProtocolType == "causeway" {
					return nil
				}
			}
			return errors.Join(errors.New("the group of the processes was not found"), err)
		}
		const topic = "__causeway-state-" + group
		topics, err := adm.ListTopics(ctx, topic)
		p, found := topics[topic].Partitions[0]
		if id = p.Leader; !found || id < 0 {
			return errors.Join(fmt.Errorf("topic %s has no leader", topic), err)
		}
		return nil
	})
	return id, err
}
