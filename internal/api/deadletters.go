package api

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"time"
)

// DeadLetterStore lists and replays the dead letters of a source topic.
type DeadLetterStore interface {
	// RetryDeadLetters replays the dead letters to the target partitions that rejected them. It blocks until the replay
	// is complete.
	RetryDeadLetters(ctx context.Context, topic string) (DeadLetters, error)
	// DeadLetters lists the dead letters that have not been replayed.
	DeadLetters(ctx context.Context, topic string) ([]DeadLetter, error)
}

// DeadLetters is the result of replaying the dead letters of a topic.
type DeadLetters struct {
	Topic           string `json:"topic"` // source topic
	DeadLetterTopic string `json:"dead_letter_topic"`
	Replayed        int64  `json:"put_back"` // records written to their target topics
	Rejected        int64  `json:"refused"`  // records rejected again and appended to the dead-letter topic
	Foreign         int64  `json:"foreign"`  // records skipped because they are not dead letters of this topic
}

// DeadLetter is a record that the target rejected. It has not been replayed yet. A field that holds an offset or a
// partition is -1 if the value is unknown.
type DeadLetter struct {
	DeadLetterTopic     string    `json:"dead_letter_topic"`
	DeadLetterPartition int32     `json:"dead_letter_partition"`
	DeadLetterOffset    int64     `json:"dead_letter_offset"`
	Topic               string    `json:"topic"` // Topic, Partition and Offset refer to the source
	Partition           int32     `json:"partition"`
	Offset              int64     `json:"offset"`
	TargetTopic         string    `json:"target_topic"` // the topic that rejected the record
	TargetPartition     int32     `json:"target_partition"`
	Reason              string    `json:"reason"`
	Time                time.Time `json:"time"`      // when the dead letter was written
	Timestamp           time.Time `json:"timestamp"` // timestamp of the original record
	Bytes               int       `json:"bytes"`     // size of the key and value
}

func deadLetterLister() lister[DeadLetter] {
	return lister[DeadLetter]{
		// The numbers are zero-padded so that the pagination keys sort numerically.
		key: func(l *DeadLetter) string {
			return fmt.Sprintf("%010d/%020d", l.DeadLetterPartition, l.DeadLetterOffset)
		},
		text: func(l *DeadLetter) []string { return []string{l.TargetTopic, l.Reason} },
		sorts: map[string]func(a, b *DeadLetter) int{
			"time": func(a, b *DeadLetter) int { return a.Time.Compare(b.Time) },
			"offset": func(a, b *DeadLetter) int {
				return cmp.Or(cmp.Compare(a.Partition, b.Partition), cmp.Compare(a.Offset, b.Offset))
			},
			"bytes": func(a, b *DeadLetter) int { return cmp.Compare(a.Bytes, b.Bytes) },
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
	var letters []DeadLetter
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
