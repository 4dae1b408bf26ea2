package schemasync_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/controller/schemasync"
	"github.com/causeway-mirror/causeway/controller/schemasync/sample"
	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/test/kit/registrytest"
)

// fakeSampler returns the samples that a test has set. Other topics are empty.
type fakeSampler struct {
	mu      sync.Mutex
	tracked []string
	samples map[string]sample.Topic
}

func (*fakeSampler) Run(context.Context, func()) {}

func (*fakeSampler) Refresh(context.Context, []string) {}

func (f *fakeSampler) Track(topics []string) []string {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.tracked = topics
	return nil
}

func (f *fakeSampler) Topics() map[string]sample.Topic {
	f.mu.Lock()
	defer f.mu.Unlock()
	all := map[string]sample.Topic{}
	for _, name := range f.tracked {
		found, set := f.samples[name]
		found.Sampled = found.Sampled || !set
		all[name] = found
	}
	return all
}

func (f *fakeSampler) set(topic string, found sample.Topic) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.samples == nil {
		f.samples = map[string]sample.Topic{}
	}
	f.samples[topic] = found
}

// using returns the sample of a small topic.
func using(ids ...int) sample.Topic {
	found := sample.Topic{Sampled: true}
	for _, id := range ids {
		found.Certain = append(found.Certain, int32(id))
	}
	return found
}

// partlyUsing returns the sample of a large topic.
func partlyUsing(ids ...int) sample.Topic {
	found := using(ids...)
	found.Partial = true
	return found
}

func newRegistries(t *testing.T) (a, b *registry) {
	t.Helper()
	return newRegistry(t, "a", registrytest.Confluent), newRegistry(t, "b", registrytest.Confluent)
}

// selection returns the selected subjects of the latest round.
func (d *direction) selection() (names []string) {
	for _, subject := range d.Report().Subjects {
		if subject.TargetName != "" {
			names = append(names, subject.Name)
		}
	}
	return names
}

// topicsWith waits for a round, and returns the topics of the conditions with a code.
func (d *direction) topicsWith(code status.Code) (names []string) {
	for _, condition := range d.CatchUp(d.t.Context(), nil, true) {
		if condition.Code == code {
			names = append(names, condition.SourceTopics()...)
		}
	}
	slices.Sort(names)
	return names
}

func TestSampledIDSelectsOneOfItsSubjects(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		holders, exclude []string
		eightBytes       bool
		want             []string
	}{
		"record name":                    {holders: []string{"shop.Order"}, want: []string{"shop.Order"}},
		"own subject":                    {holders: []string{"shop.Order", "orders-value"}, want: []string{"orders-value"}},
		"selected subject":               {holders: []string{"shop.Order", "prices-value"}, want: []string{"prices-value"}},
		"not of a foreign topic":         {holders: []string{"audit-value", "shop.Order"}, want: []string{"shop.Order"}},
		"only of foreign topics":         {holders: []string{"users-value", "audit-value"}, want: []string{"audit-value"}},
		"excluded":                       {holders: []string{"audit-value", "shop.Order"}, exclude: []string{"shop.*"}},
		"own subject is excluded":        {holders: []string{"orders-value", "shop.Order"}, exclude: []string{"orders-.*"}},
		"number":                         {holders: []string{"users-value"}, eightBytes: true},
		"short record with record names": {holders: []string{"shop.Order"}, eightBytes: true, want: []string{"shop.Order"}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			a, b := newRegistries(t)
			a.add("theirs.Unused", "Unused")
			id := 0
			for _, subject := range test.holders {
				id = a.add(subject, "Order")
			}
			found := using(id, 777) // no registry has the second ID
			if test.eightBytes {
				found.IDs = sample.IDs{Ambiguous: found.Certain}
			}

			d := start(t, schemasync.Config{Exclude: test.exclude}, a, b, topics("orders", "prices"))
			d.records.set("orders", found)
			require.Empty(t, d.thoroughRound())
			require.Equal(t, test.want, d.selection())
			_, copied := b.SchemaByID(id)
			require.Equal(t, len(test.want) > 0, copied)
		})
	}
}

func TestRareRecordTypesAreALimitOnlyForALargeTopicWithRecordNames(t *testing.T) {
	t.Parallel()
	a, b := newRegistries(t)
	order := a.add("shop.Order", "Order")
	refund := a.add("shop.Refund", "Refund")
	price := a.add("prices-value", "Price")
	d := start(t, schemasync.Config{}, a, b, topics("orders", "prices"))
	d.records.set("prices", partlyUsing(price))
	require.Empty(t, d.thoroughRound())

	d.records.set("orders", partlyUsing(order))
	require.Equal(t, []string{"orders"}, d.topicsWith(status.SchemaNotSelected))
	require.Equal(t, schemasync.NotSelected, d.subject("shop.Refund").State)

	d.records.set("orders", partlyUsing(order, refund))
	require.Empty(t, d.thoroughRound())
}

func TestSelectionSurvivesARestartAndAReversal(t *testing.T) {
	t.Parallel()
	a, b := newRegistries(t)
	order := a.add("shop.Order", "Order")
	refund := a.add("shop.Refund", "Refund")
	d := mirror(t, a, b)
	d.records.set("orders", using(order, refund))
	require.Empty(t, d.thoroughRound())

	d.records.set("orders", partlyUsing(order))
	d.changeLeader()
	later := a.add("shop.Refund", "LaterRefund")
	require.Empty(t, d.thoroughRound())
	b.requireRecord(later, "LaterRefund")

	d.promote()
	last := b.add("shop.Refund", "LastRefund")
	reverse := start(t, schemasync.Config{Reverse: true}, b, a, topics("orders"))
	reverse.records.set("orders", partlyUsing(order))
	require.Empty(t, reverse.thoroughRound())
	a.requireRecord(last, "LastRefund")
}

func TestSampledIDBelongsToTheContextOfItsTopic(t *testing.T) {
	t.Parallel()
	a, b := newRegistries(t)
	a.add("theirs.First", "First")
	require.Equal(t, 1, a.add(":.team:shop.Order", "Order"))
	a.add(":.team:orders-key", "Key")
	onlyInContext := a.add(":.team:shop.Click", "Click")

	d := start(t, schemasync.Config{}, a, b, topics("orders", "clicks"))
	d.records.set("orders", using(1))
	d.records.set("clicks", using(onlyInContext))
	require.Empty(t, d.thoroughRound())
	require.Equal(t, []string{":.team:orders-key", ":.team:shop.Click", ":.team:shop.Order"}, d.selection())
}

func TestConflictNamesEachTopicOnceAndEmitsOneEvent(t *testing.T) {
	t.Parallel()
	a, b := newRegistries(t)
	var ids []int
	for i := range 50 {
		ids = append(ids, a.add(fmt.Sprint("shop.Type", i), fmt.Sprint("Type", i)))
		b.add(fmt.Sprint("theirs.Type", i), fmt.Sprint("Other", i))
	}
	d := start(t, schemasync.Config{}, a, b, topics("orders", "prices"))
	require.Empty(t, d.thoroughRound(), "no record uses the colliding IDs")

	d.records.set("orders", using(ids...))
	for range 3 {
		require.Equal(t, []string{"orders"}, d.topicsWith(status.SchemaConflict))
	}
	emitted := slices.DeleteFunc(d.events.Since(0), func(e events.Event) bool { return e.Type != events.SchemaConflict })
	require.Len(t, emitted, 1)
}

func TestTopicWithoutASampleIsUnknown(t *testing.T) {
	t.Parallel()
	a, b := newRegistries(t)
	price := a.add("prices-value", "Price")
	d := start(t, schemasync.Config{}, a, b, topics("orders", "prices"))
	d.records.set("orders", sample.Topic{Err: errors.New("denied")})
	require.Equal(t, []string{"orders"}, d.topicsWith(status.SchemasNotCompared))
	b.requireRecord(price, "Price")
}

func TestSourceRegistryThatKnowsNoSampledIDIsReported(t *testing.T) {
	t.Parallel()
	const timestamp = 107_008
	a := newRegistry(t, "a", registrytest.Confluent)
	a.add("other-value", "Other")
	d := mirror(t, a, newRegistry(t, "b", registrytest.Confluent))
	d.records.set("orders", sample.Topic{Sampled: true, Certain: []int32{timestamp}})
	require.Empty(t, d.round())

	d.records.set("orders", sample.Topic{Sampled: true, Certain: []int32{7}})
	require.Equal(t, codes(status.WrongSourceRegistry), d.round())

	a.add("orders-value", "Order") // the URL is right, so ID 7 is other data
	require.Empty(t, d.round())
}
