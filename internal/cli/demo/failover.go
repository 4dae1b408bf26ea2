package demo

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sync/errgroup"

	"github.com/causeway-mirror/causeway/controller/cutover"
	"github.com/causeway-mirror/causeway/controller/cutover/planstate"
	"github.com/causeway-mirror/causeway/controller/groupsync"
	"github.com/causeway-mirror/causeway/internal/api/client"
	"github.com/causeway-mirror/causeway/internal/backoff"
	"github.com/causeway-mirror/causeway/internal/config"
	"github.com/causeway-mirror/causeway/internal/human"
	"github.com/causeway-mirror/causeway/internal/yamlconf"
)

const (
	failoverTopic      = "orders"
	failoverPartitions = 6
	failoverGroup      = "billing"
	// sourceLifetime is how long the source runs in a failover demo without a duration.
	sourceLifetime = 5 * time.Second
	// failoverTimeout limits everything that follows the demo's duration.
	failoverTimeout = 3 * time.Minute
	failoverPoll    = 100 * time.Millisecond
	// lastValue is the value of the last record of each target partition. Readers stop there.
	lastValue = "end"
)

// prepareCutover selects one topic and its consumer group.
func (c *Config) prepareCutover(f *config.File) {
	if c.Failover {
		c.Duration = cmp.Or(c.Duration, sourceLifetime)
	} else {
		f.Route.Source.Name = east
		f.Route.Target.Name = west
		f.Route.PreserveOffsets = true
	}
	f.Route.Topics.Include = []string{failoverTopic}
	f.Route.Sync.Groups.Include = []string{failoverGroup}
	f.Route.Sync.Groups.Interval = yamlconf.Duration(time.Second)
}

// failoverDemo is an application with a producer and a consumer group that loses its cluster.
type failoverDemo struct {
	Config

	api       *client.Client
	out       Console
	produced  int            // the number of the next record
	processed map[string]int // how often the group has processed each value
}

// playFailover runs the clients on the source, kills the source, fails over, and continues on the target.
func (c Config) playFailover(parent context.Context, kafka embeddedClusters, apiURL string, out Console) error {
	api := client.New(client.Config{URL: apiURL, Token: func() (string, error) { return "", nil }}, out.Log)
	defer api.Close()
	ctx, cancel := context.WithTimeout(parent, c.Duration+failoverTimeout)
	defer cancel()
	source, target := kafka.addresses() // a killed embedded cluster no longer returns its addresses
	scenario := &failoverDemo{Config: c, api: api, out: out, processed: map[string]int{}}
	out.Printf("1. A producer writes %s records/s to the source, and the consumer group %s reads them.",
		human.Count(c.Rate), failoverGroup)
	if err := scenario.runUntilSourceIsKilled(ctx, source, kafka.source.Close); err != nil {
		return err
	}

	out.Printf("2. The source was killed. The group has processed %s there.",
		human.Plural(len(scenario.processed), "record"))
	out.Printf("3. causeway failover --to target --topics %s --yes", failoverTopic)
	if err := scenario.failOver(ctx); err != nil {
		return fmt.Errorf("the failover failed: %w", err)
	}

	out.Printf("4. The producer and the group continue on the target.")
	if err := scenario.runOnTarget(ctx, target); err != nil {
		return err
	}
	out.Printf("5. Another client reads the whole topic on the target, and compares it with what the group has processed.")
	stored := map[string]int{}
	if err := consume(ctx, target, stored); err != nil {
		return err
	}

	verdict, ok := judge(stored, scenario.processed)
	out.Printf("verdict: %s", verdict)
	if !ok {
		return errors.New("the failover was not correct")
	}
	if c.KeepRunning {
		out.Printf("The web UI at %s shows the route and the report. Press Ctrl-C to stop.", apiURL)
		<-parent.Done()
	}
	return nil
}

func (d *failoverDemo) runUntilSourceIsKilled(ctx context.Context, source []string, kill func()) error {
	running, stop := context.WithCancel(ctx)
	defer stop()
	clients, running := errgroup.WithContext(running)
	clients.Go(func() error { return d.produce(running, source, func(int) {}) })
	clients.Go(func() error { return consume(running, source, d.processed, groupOptions(kgo.NewOffset().AtStart())...) })
	backoff.Sleep(running, d.Duration)
	for !d.groupIsSynced(running) { // a new group needs a moment for its first commit
		if !backoff.Sleep(running, failoverPoll) {
			return fmt.Errorf("group %s was not synced: %w", failoverGroup, errors.Join(ctx.Err(), clients.Wait()))
		}
	}
	kill()
	stop()
	_ = clients.Wait() // the clients fail together with their cluster
	return nil
}

// groupIsSynced reports whether the group has an offset in every target partition.
func (d *failoverDemo) groupIsSynced(ctx context.Context) bool {
	var g groupsync.Group
	err := d.api.Get(ctx, "/api/v1/groups/"+failoverGroup, nil, &g)
	return err == nil && len(g.Partitions) == failoverPartitions &&
		!slices.ContainsFunc(g.Partitions, func(p groupsync.Partition) bool { return p.TargetOffset < 0 })
}

// cutOver runs a cutover to its end, and prints its steps.
func (d *failoverDemo) cutOver(ctx context.Context, request cutover.Request) (cutover.Plan, error) {
	ctx, cancel := context.WithTimeout(ctx, failoverTimeout)
	defer cancel()
	plan, err := d.api.StartCutover(ctx, request)
	if err != nil {
		return plan, err
	}

	id := plan.ID
	for !plan.State.Finished() {
		backoff.Sleep(ctx, failoverPoll)
		plan, err = d.api.Cutover(ctx, id)
		if client.Retriable(err) { // a direction is unavailable while it starts or is removed
			plan.State = planstate.Running
			err = ctx.Err()
		}
		if err != nil {
			return plan, err
		}
	}

	if plan.State != planstate.Done {
		return plan, errors.New(plan.Reason)
	}
	for _, step := range plan.Steps {
		d.out.Printf("   done: %s", step.Description)
	}
	return plan, nil
}

func (d *failoverDemo) failOver(ctx context.Context) error {
	plan, err := d.cutOver(ctx, cutover.Request{
		Kind: cutover.Failover, To: "target",
		Topics: []string{failoverTopic},
	})
	if err != nil {
		return err
	}
	d.out.Printf("   the target has every record written before: %s", human.Time(plan.Totals.RecoveryPoint))
	for _, g := range plan.Groups {
		for _, p := range g.Partitions {
			d.out.Printf("   group %s resumes %s-%d at offset %s (%s)",
				g.Group, p.Topic, p.Partition, human.Count(p.TargetOffset), p.State)
		}
	}
	return nil
}

// runOnTarget produces for one second, and lets the group read to the end. The group fails if it has no committed offset.
func (d *failoverDemo) runOnTarget(ctx context.Context, target []string) error {
	producer, err := newProducer(ctx, target)
	if err != nil {
		return err
	}
	defer producer.Close()
	records := d.next(d.Rate)
	for p := range int32(failoverPartitions) {
		records = append(records, &kgo.Record{Partition: p, Value: []byte(lastValue)})
	}
	if err = producer.ProduceSync(ctx, records...).FirstErr(); err != nil {
		return fmt.Errorf("failed to produce to the target: %w", err)
	}
	return consume(ctx, target, d.processed, groupOptions(kgo.NewOffset().AtCommitted())...)
}

// produce writes records at the demo's rate until ctx ends. It passes the total number of acknowledged records to acked.
func (d *failoverDemo) produce(ctx context.Context, bootstrap []string, acked func(total int)) error {
	producer, err := newProducer(ctx, bootstrap)
	if err != nil {
		return err
	}
	defer producer.Close()
	unregister := context.AfterFunc(ctx, producer.Close) // fails the records in flight, which would be retried for ever
	defer unregister()
	start := time.Now()
	for backoff.Sleep(ctx, 20*time.Millisecond) {
		due := int(time.Since(start).Seconds()*float64(d.Rate)) - d.produced
		if err = producer.ProduceSync(ctx, d.next(due)...).FirstErr(); err != nil {
			return fmt.Errorf("failed to produce: %w", err)
		}
		acked(d.produced)
	}
	return nil
}

// next returns the next n records. The value of a record is its number.
func (d *failoverDemo) next(n int) (records []*kgo.Record) {
	for range n {
		records = append(records, &kgo.Record{
			Partition: int32(d.produced % failoverPartitions),
			Value:     []byte(strconv.Itoa(d.produced)),
		})
		d.produced++
	}
	return records
}

func newProducer(ctx context.Context, bootstrap []string) (*kgo.Client, error) {
	producer, err := kgo.NewClient(kgo.WithContext(ctx), kgo.SeedBrokers(bootstrap...),
		kgo.DefaultProduceTopic(failoverTopic),
		kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ClientID("checkout"))
	if err != nil {
		return nil, fmt.Errorf("failed to create the producer: %w", err)
	}
	return producer, nil
}

// groupOptions makes a consumer a member of the demo's group. start applies to partitions without a committed offset.
func groupOptions(start kgo.Offset) []kgo.Opt {
	return []kgo.Opt{
		kgo.ConsumerGroup(failoverGroup), kgo.AutoCommitInterval(200 * time.Millisecond), kgo.ConsumeResetOffset(start),
	}
}

// consume counts the values of the topic in seen, until it has read lastValue in every partition.
func consume(ctx context.Context, bootstrap []string, seen map[string]int, options ...kgo.Opt) error {
	return readValues(ctx, bootstrap, func(value string) { seen[value]++ }, options...)
}

// readValues passes the values of the topic to handle, until it has read lastValue in every partition.
func readValues(ctx context.Context, bootstrap []string, handle func(value string), options ...kgo.Opt) error {
	options = append(options,
		kgo.WithContext(ctx),
		kgo.SeedBrokers(bootstrap...),
		kgo.ConsumeTopics(failoverTopic),
		kgo.FetchMaxWait(failoverPoll),
	)

	consumer, err := kgo.NewClient(options...)
	if err != nil {
		return fmt.Errorf("failed to create the consumer: %w", err)
	}
	defer consumer.Close()
	for open := failoverPartitions; open > 0; {
		fetches := consumer.PollFetches(ctx)
		for r := range fetches.RecordsAll() {
			if string(r.Value) == lastValue {
				open--
			} else {
				handle(string(r.Value))
			}
		}
		// After a failover through a gateway, the client reports that it has rejoined or gone back, and continues.
		err = fetches.Err()
		continues := errors.As(err, new(*kgo.ErrGroupSession)) || errors.As(err, new(*kgo.ErrDataLoss))
		if err != nil && !continues {
			return fmt.Errorf("failed to read topic %s: %w", failoverTopic, err)
		}
	}
	return nil
}

// judge compares the values that the target stores with those that the group has processed on both clusters.
func judge(stored, processed map[string]int) (verdict string, ok bool) {
	var missed, duplicated, again int
	for value, copies := range stored {
		duplicated += copies - 1
		again += max(processed[value]-1, 0)
		if processed[value] == 0 {
			missed++
		}
	}
	if missed > 0 || duplicated > 0 {
		return fmt.Sprintf("the group missed %s, and the target has %s",
			human.Plural(missed, "record"), human.Plural(duplicated, "duplicate")), false
	}
	return fmt.Sprintf("the group missed none of the %s on the target; "+
		"it processed %s again that followed its last synced commit",
		human.Plural(len(stored), "record"), human.Plural(again, "record")), true
}
