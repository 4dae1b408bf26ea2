package api

import (
	"cmp"
	"context"
	"fmt"
	"net/http"

	"github.com/causeway-mirror/causeway/internal/deadletter"
)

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

// listDeadLetters responds with one page of a topic's dead letters. It reads all of the topic's dead letters for every
// page, which is acceptable because there are normally only a few.
func (s *Server) listDeadLetters(w http.ResponseWriter, r *http.Request, _ Admin) {
	s.extendDeadline(w, s.cfg.MaxWait)
	ctx, cancel := context.WithTimeout(r.Context(), s.cfg.MaxWait)
	defer cancel()
	if _, ok := pageOf(w, r, deadLetterLister(), nil); !ok { // validate the query before the slow read from Kafka
		return
	}
	var letters []deadletter.Letter
	err := s.admission.scans.run(ctx, func() (err error) {
		letters, err = s.deps.DeadLetters.DeadLetters(ctx, r.PathValue("topic"))
		return err
	})
	if err != nil {
		writeResult(w, http.StatusOK, nil, err)
		return
	}
	respondList(w, r, deadLetterLister(), letters)
}

// retryDeadLetters blocks until the replay ends. If the client disconnects, the records already written remain on the
// target.
func (s *Server) retryDeadLetters(w http.ResponseWriter, r *http.Request, _ Admin) {
	s.extendDeadline(w, s.cfg.MaxWait)
	ctx, cancel := context.WithTimeout(r.Context(), s.cfg.MaxWait)
	defer cancel()
	letters, err := s.deps.DeadLetters.RetryDeadLetters(ctx, r.PathValue("topic"))
	writeResult(w, http.StatusOK, letters, err)
}
