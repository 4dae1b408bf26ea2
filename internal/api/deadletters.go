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
	r, cancel := s.slow(w, r, s.cfg.MaxWait)
	defer cancel()
	read := func() ([]deadletter.Letter, error) {
		return s.deps.DeadLetters.DeadLetters(r.Context(), r.PathValue("topic"))
	}
	if page, ok := scanPage(w, r, s.admission.scans, deadLetterLister(), read); ok {
		respond(w, http.StatusOK, page)
	}
}

// retryDeadLetters blocks until the replay ends. If the client disconnects, the records already written remain on the
// target.
func (s *Server) retryDeadLetters(w http.ResponseWriter, r *http.Request, _ Admin) {
	r, cancel := s.slow(w, r, s.cfg.MaxWait)
	defer cancel()
	letters, err := s.deps.DeadLetters.RetryDeadLetters(r.Context(), r.PathValue("topic"))
	writeResult(w, http.StatusOK, letters, err)
}
