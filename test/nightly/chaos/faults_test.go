package chaos_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/causeway-mirror/causeway/test/kit/kafkad"
	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// Kinds of faults.
const (
	killed        = "killed"
	terminated    = "terminated"
	paused        = "paused"
	refused       = "refused"        // new connections are refused
	blackholed    = "blackholed"     // traffic is blocked in both directions
	responsesHeld = "responses held" // only responses are blocked
	responsesLost = "responses lost" // responses are blocked, and then the connections are cut
	cut           = "cut"
	delayed       = "delayed"
	moved         = "moved"
	deleted       = "records deleted"
	recreated     = "recreated"
	// Every broker of a cluster refuses connections; workers spill to disk if this lasts longer than overflow_timeout.
	cutOff = "all refused"
	filled = "full"
)

// allSubjects returns the components into which faults are injected, for the given numbers of Kafka clusters, workers
// and disks. With one cluster, that cluster is both source and target.
func allSubjects(clusters, workers, disks int) (all []subject) {
	const pastSession = session * 2 // long enough for a session to expire
	process := []kind{
		{killed, 0, 2 * time.Second},
		{terminated, 0, 2 * time.Second},
		{paused, time.Second, pastSession},
		{refused, time.Second, pastSession},
		{blackholed, time.Second, pastSession},
		{responsesHeld, time.Second, pastSession},
	}
	for i := range workers {
		all = append(all, subject{fmt.Sprintf("worker-%d", i+1), process, 10 * time.Second})
	}
	for i := range 2 {
		all = append(all, subject{fmt.Sprintf("controller-%d", i+1), process, 15 * time.Second})
	}
	all = append(all,
		subject{"zookeeper", []kind{{killed, 0, pastSession}, {paused, time.Second, pastSession}}, 30 * time.Second},
		subject{"topics", []kind{{deleted, 0, 0}, {recreated, 0, 0}}, 10 * time.Second},
	)
	for i := range clusters {
		all = append(all,
			subject{fmt.Sprintf("brokers-%d", i), []kind{
				{killed, 0, 3 * time.Second}, {terminated, 0, 3 * time.Second}, {paused, time.Second, 7 * time.Second},
			}, 15 * time.Second},
			subject{fmt.Sprintf("links-%d", i), linkFaults(), 8 * time.Second},
			subject{fmt.Sprintf("leaders-%d", i), []kind{{moved, 0, 0}}, 10 * time.Second},
		)
	}
	for i := range disks {
		all = append(all, subject{fmt.Sprintf("disk-%d", i+1), []kind{{filled, time.Second, 5 * time.Second}}, 8 * time.Second})
	}
	return all
}

// linkFaults returns the faults of the connections to a Kafka cluster.
func linkFaults() []kind {
	return []kind{
		{cut, 0, 0},
		{refused, 0, 4 * time.Second},
		{blackholed, 0, 4 * time.Second},
		{responsesHeld, 0, 4 * time.Second},
		{responsesLost, 0, 2 * time.Second},
		{delayed, time.Second, 10 * time.Second},
		{cutOff, time.Second, 6 * time.Second},
	}
}

// inject injects a fault and returns after the fault has been reverted.
func (s *environment) inject(ctx context.Context, a action) error {
	class, number, _ := strings.Cut(a.subject, "-")
	switch class {
	case "worker":
		return injectProcessFault(ctx, s.workers[number[0]-'1'], a)
	case "controller":
		return injectProcessFault(ctx, s.controllers[number[0]-'1'], a)
	case "zookeeper":
		return injectServerFault(ctx, s.zookeeper, a)
	case "brokers":
		return injectBrokerFault(ctx, s.clusters[number[0]-'0'], a)
	case "links":
		return injectClusterLinkFault(ctx, s.clusters[number[0]-'0'].Brokers(), a)
	case "disk":
		return s.disks[number[0]-'1'].inject(ctx, a)
	case "leaders":
		return moveLeaders(ctx, s.clusters[number[0]-'0'])
	case "topics":
		if a.kind == deleted {
			return s.purge(ctx, int32(a.choice%partitions))
		}
		return s.recreateTopic(ctx)
	}
	return fmt.Errorf("unknown subject %s", a.subject)
}

// injectProcessFault injects a fault into a Causeway process.
func injectProcessFault(ctx context.Context, of *actor, a action) error {
	of.sample()
	switch a.kind {
	case killed:
		of.Kill()
		testkit.Sleep(ctx, a.duration)
		of.Start()
	case terminated:
		of.api.Body("/healthz") // a process that has just started does not handle signals yet
		of.Stop()
		testkit.Sleep(ctx, a.duration)
		of.Start()
	case paused:
		of.Pause()
		testkit.Sleep(ctx, a.duration)
		of.Resume()
	default:
		return injectLinkFault(ctx, of.link, a)
	}
	return nil
}

// restartable is a server that keeps its data across restarts.
type restartable interface {
	Kill() error
	Stop() error
	Pause() error
	Resume() error
	Start(ctx context.Context) error
}

func injectServerFault(ctx context.Context, of restartable, a action) error {
	end := map[string]func() error{killed: of.Kill, terminated: of.Stop, paused: of.Pause}[a.kind]
	if err := end(); err != nil {
		return err
	}
	testkit.Sleep(ctx, a.duration)
	if a.kind == paused {
		return of.Resume()
	}
	return of.Start(ctx)
}

// injectBrokerFault injects a fault into one broker and waits until the replicas are in sync again. With two brokers
// out of sync, min.insync.replicas would block all writes.
func injectBrokerFault(ctx context.Context, of *kafkatest.Cluster, a action) error {
	brokers := of.Brokers()
	if err := injectServerFault(ctx, brokers[a.choice%uint64(len(brokers))], a); err != nil {
		return err
	}
	return inSync(ctx, of)
}

// injectClusterLinkFault injects a network fault into the connections to one broker, or to all brokers of a cluster.
func injectClusterLinkFault(ctx context.Context, of []*kafkatest.Broker, a action) error {
	if a.kind != cutOff {
		return injectLinkFault(ctx, of[a.choice%uint64(len(of))].Proxy(), a)
	}
	for _, b := range of {
		b.Proxy().Refuse()
	}
	testkit.Sleep(ctx, a.duration)
	var errs []error
	for _, b := range of {
		errs = append(errs, b.Proxy().Heal())
	}
	return errors.Join(errs...)
}

// injectLinkFault injects a network fault through a proxy and then restores normal traffic.
func injectLinkFault(ctx context.Context, of *kafkatest.Proxy, a action) error {
	switch a.kind {
	case cut:
		of.Cut()
	case delayed:
		of.SetDelay(time.Duration(1+a.choice%100) * time.Millisecond)
	case refused:
		of.Refuse()
	case blackholed:
		of.Blackhole()
	default:
		of.HoldResponses()
	}
	testkit.Sleep(ctx, a.duration)
	if a.kind == responsesLost {
		of.Cut()
	}
	of.SetDelay(0)
	return of.Heal()
}

// admin retries f with an admin client until it succeeds, because brokers may be restarting.
func admin(ctx context.Context, of *kafkatest.Cluster, f func(context.Context, *kadm.Client) error) error {
	cl, err := client(of)
	if err != nil {
		return err
	}
	defer cl.Close()
	return kafkad.Poll(ctx, testkit.Timeout, func(ctx context.Context) error {
		ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
		defer cancel()
		return f(ctx, kadm.NewClient(cl))
	})
}

// client returns a client with a short retry timeout, so that the caller retries the whole operation.
func client(of *kafkatest.Cluster) (*kgo.Client, error) {
	cl, err := kgo.NewClient(kgo.SeedBrokers(of.Bootstrap()...), kgo.RetryTimeout(5*time.Second), kgo.MetadataMinAge(100*time.Millisecond))
	if err != nil {
		return nil, fmt.Errorf("create client: %w", err)
	}
	return cl, nil
}

// inSync waits until all replicas of all topics are in sync. After a while, it accepts one out-of-sync replica per
// partition. A Kafka 3.9.2 follower sometimes stays out of the ISR for minutes, which should not fail the test.
func inSync(ctx context.Context, of *kafkatest.Cluster) error {
	started := time.Now()
	return admin(ctx, of, func(ctx context.Context, adm *kadm.Client) error {
		topics, err := adm.ListTopicsWithInternal(ctx)
		if err != nil {
			return fmt.Errorf("list topics: %w", err)
		}
		for _, topic := range topics {
			for _, p := range topic.Partitions {
				out := len(p.Replicas) - len(p.ISR)
				if p.Leader < 0 || out > 1 || out == 1 && time.Since(started) < testkit.Timeout/4 {
					return fmt.Errorf("%s-%d: leader %d, ISR %v, replicas %v", p.Topic, p.Partition, p.Leader, p.ISR, p.Replicas)
				}
			}
		}
		return nil
	})
}

// moveLeaders moves each partition's leadership to its next replica, if that replica is in sync.
func moveLeaders(ctx context.Context, of *kafkatest.Cluster) error {
	return admin(ctx, of, func(ctx context.Context, adm *kadm.Client) error {
		topics, err := adm.ListTopics(ctx)
		if err != nil {
			return fmt.Errorf("list topics: %w", err)
		}
		var order kadm.AlterPartitionAssignmentsReq
		var all kadm.TopicsSet
		for _, topic := range topics {
			for _, p := range topic.Partitions {
				if len(p.Replicas) > 1 {
					order.Assign(p.Topic, p.Partition, append(slices.Clone(p.Replicas[1:]), p.Replicas[0]))
					all.Add(p.Topic, p.Partition)
				}
			}
		}
		if _, err := adm.AlterPartitionAssignments(ctx, order); err != nil {
			return fmt.Errorf("change the order of replicas: %w", err)
		}
		_, err = adm.ElectLeaders(ctx, kadm.ElectPreferredReplica, all) // ignore partition errors: the partition is being moved or recreated
		return err
	})
}

// purge deletes all records from one partition. It uses a topic that is set aside for this fault.
func (s *environment) purge(ctx context.Context, partition int32) error {
	return admin(ctx, s.source(), func(ctx context.Context, adm *kadm.Client) error {
		var before kadm.Offsets
		before.AddOffset(purged, partition, -1, -1)
		responses, err := adm.DeleteRecords(ctx, before)
		return errors.Join(err, responses.Error())
	})
}

// recreateTopic deletes and recreates the topic named by recreatedTopic.
func (s *environment) recreateTopic(ctx context.Context) error {
	f := s.feeds[recreatedTopic]
	if err := f.end(); err != nil {
		return err
	}
	cl, err := client(s.source())
	if err != nil {
		return err
	}
	defer cl.Close()
	// Recreation succeeds only when all brokers are up, so retry while other faults continue.
	err = s.source().RecreateTopicWithRetry(ctx, cl, recreatedTopic, partitions, 5*testkit.Timeout)
	f.mu.Lock()
	f.incarnation++
	f.mu.Unlock()
	f.start(ctx)
	return err
}
