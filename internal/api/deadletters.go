package api

import (
	"cmp"
	"context"
	"fmt"
	"net/http"

	"github.com/causeway-mirror/causeway/internal/deadletter"
)

func deadLetterOperations() []operation {
	return []operation{
		{
			pattern: "GET /api/v1/dead-letters/{topic}",
			scope:   scopeAdmin,
			access:  accessRead,
			pool:    poolScans,
			timeout: untilMaxWait,
			handler: respondsJSON(http.StatusOK, parseDeadLettersInput, newDeadLetterQueue, deadLetterQueue.list),
		},
		{
			pattern: "POST /api/v1/dead-letters/{topic}/retry",
			scope:   scopeAdmin,
			access:  accessOperator,
			timeout: untilMaxWait,
			handler: respondsJSON(http.StatusOK, topicInPath, newDeadLetterQueue, deadLetterQueue.retry),
		},
	}
}

// DeadLetterStore lists and replays the dead letters of a source topic.
type DeadLetterStore interface {
	// RetryDeadLetters replays the dead letters to the target partitions that rejected them. It blocks until the replay
	// is complete.
	RetryDeadLetters(ctx context.Context, topic string) (DeadLetters, error)
	// DeadLetters lists the dead letters that have not been replayed.
	DeadLetters(ctx context.Context, topic string) ([]deadletter.Letter, error)
}

// DeadLetters is the result of replaying the dead letters of a topic.
type DeadLetters struct {
	Topic           string `json:"topic"` // source topic
	DeadLetterTopic string `json:"dead_letter_topic"`
	deadletter.Result
}

func deadLetterLister() lister[deadletter.Letter] {
	return lister[deadletter.Letter]{
		// The numbers are zero-padded so that the pagination keys sort numerically.
		key: func(l *deadletter.Letter) string {
			return fmt.Sprintf("%010d/%020d", l.DeadLetterPartition, l.DeadLetterOffset)
		},
		text: func(l *deadletter.Letter) []string { return []string{l.TargetTopic, l.Reason} },
		sorts: map[string]func(a, b *deadletter.Letter) int{
			"time": func(a, b *deadletter.Letter) int { return a.Time.Compare(b.Time) },
			"offset": func(a, b *deadletter.Letter) int {
				return cmp.Or(cmp.Compare(a.Partition, b.Partition), cmp.Compare(a.Offset, b.Offset))
			},
			"bytes": func(a, b *deadletter.Letter) int { return cmp.Compare(a.Bytes, b.Bytes) },
		},
	}
}

// deadLetterQueue serves the dead letters of a route.
type deadLetterQueue struct{ store DeadLetterStore }

func newDeadLetterQueue(ex *exchange) deadLetterQueue {
	return deadLetterQueue{store: ex.route.deps.DeadLetters}
}

type deadLettersInput struct {
	topic string
	page  page
}

func parseDeadLettersInput(p *parser) deadLettersInput {
	return deadLettersInput{topic: topicInPath(p), page: deadLetterLister().parsePage(p)}
}

// list reads all of the topic's dead letters for every page, which is acceptable because there are normally only a few.
func (h deadLetterQueue) list(ctx context.Context, input deadLettersInput) (List[deadletter.Letter], error) {
	letters, err := h.store.DeadLetters(ctx, input.topic)
	if err != nil {
		return List[deadletter.Letter]{}, err
	}
	return deadLetterLister().list(letters, input.page)
}

// retry blocks until the replay ends. If the client disconnects, the records already written remain on the target.
func (h deadLetterQueue) retry(ctx context.Context, topic string) (DeadLetters, error) {
	return h.store.RetryDeadLetters(ctx, topic)
}
