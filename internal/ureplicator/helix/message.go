package helix

import (
	"crypto/rand"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Message is a Helix message, stored as a znode in the MESSAGES directory of its recipient. It has only the fields that
// state transitions need, so most fields are empty for other message types.
type Message struct {
	ID            string // also the znode name
	Type          string // upper case, such as STATE_TRANSITION
	Status        string // MSG_STATE in lower case: new, read or unprocessable
	Source        string // name of the sender
	SourceSession string // empty if the sender is an admin client
	Target        string // name of the receiving instance
	TargetSession string // "*" matches any session
	Resource      string
	// Partitions lists the partitions to transition. Only a batch message has more than one.
	Partitions []string
	Batch      bool
	From, To   State
	StateModel string
	Factory    string // DEFAULT if absent
	Created    time.Time
	Timeout    time.Duration // 0 means no timeout
	Expiry     time.Duration // 0 means that the message never expires
}

// newMessageID returns a random version 4 UUID, the format that Java Helix uses for message IDs.
func newMessageID() string {
	var b [16]byte
	_, _ = rand.Read(b[:]) // never fails
	b[6], b[8] = b[6]&0x0f|0x40, b[8]&0x3f|0x80
	return fmt.Sprintf("%x-%x-%x-%x-%x", b[:4], b[4:6], b[6:8], b[8:10], b[10:])
}

// newTransition completes m as a state transition message. The caller must already have set the source, target,
// resource, states and creation time.
func newTransition(m Message, partitions ...string) *Message {
	m.ID = newMessageID()
	m.Type = msgTransition
	m.Status = msgNew
	m.StateModel = OnlineOffline
	m.Factory = DefaultFactory
	m.Partitions = partitions
	m.Batch = len(partitions) > 1
	return &m
}

// record converts the message to a record with every field that any Java Helix version requires. For example, a message
// without MSG_STATE or TGT_SESSION_ID blocks the queue of a 0.6.8 participant.
func (m *Message) record() *Record {
	stored := NewRecord(m.ID)
	maps.Copy(stored.Simple, map[string]string{
		keyMsgID:         m.ID,
		keyMsgType:       m.Type,
		keyMsgState:      m.Status,
		keyCreated:       strconv.FormatInt(m.Created.UnixMilli(), 10),
		keySource:        m.Source,
		keyTarget:        m.Target,
		keyTargetSession: m.TargetSession,
	})
	if m.SourceSession != "" {
		stored.Simple[keySourceSession] = m.SourceSession
	}
	if m.Type != msgTransition && m.Type != msgCancellation {
		return stored
	}

	maps.Copy(stored.Simple, map[string]string{
		keyResource:   m.Resource,
		keyPartition:  m.Partitions[0],
		keyFrom:       string(m.From),
		keyTo:         string(m.To),
		keyStateModel: m.StateModel,
		keyFactory:    m.Factory,
	})
	if m.Batch {
		stored.Simple[keyBatchMode] = configTrue
		stored.List[keyPartition] = slices.Clone(m.Partitions)
	}
	if m.Timeout > 0 {
		stored.Simple[keyTimeout] = strconv.FormatInt(m.Timeout.Milliseconds(), 10)
	}
	return stored
}

// parseMessage converts a record to a Message and leaves missing fields empty. The message ID is the znode name, not
// the record ID.
func parseMessage(name string, record *Record) *Message {
	message := &Message{
		ID:            name,
		Type:          strings.ToUpper(record.Simple[keyMsgType]),
		Status:        strings.ToLower(record.Simple[keyMsgState]),
		Source:        record.Simple[keySource],
		SourceSession: record.Simple[keySourceSession],
		Target:        record.Simple[keyTarget],
		TargetSession: record.Simple[keyTargetSession],
		Resource:      record.Simple[keyResource],
		StateModel:    record.Simple[keyStateModel],
		Factory:       factoryOf(record),
		From:          State(strings.ToUpper(record.Simple[keyFrom])),
		To:            State(strings.ToUpper(record.Simple[keyTo])),
		Batch:         record.flag(keyBatchMode) && len(record.List[keyPartition]) > 0,
		Timeout:       millis(record.Simple[keyTimeout]),
		Expiry:        millis(record.Simple[keyExpiryPeriod]),
	}
	if created, err := strconv.ParseInt(record.Simple[keyCreated], 10, 64); err == nil {
		message.Created = time.UnixMilli(created)
	}

	switch p := record.Simple[keyPartition]; {
	case message.Batch:
		message.Partitions = record.List[keyPartition]
	case p != "":
		message.Partitions = []string{p}
	}
	return message
}

// millis parses a duration in milliseconds. It returns 0 unless the text is a positive number of at most one year.
func millis(text string) time.Duration {
	ms, err := strconv.ParseInt(text, 10, 64)
	if err != nil || ms < 1 || ms > int64(24*time.Hour/time.Millisecond)*365 {
		return 0
	}
	return time.Duration(ms) * time.Millisecond
}

// invalidFields returns the sorted names of the required fields of a state transition that are missing or invalid.
func (m *Message) invalidFields() []string {
	var missing []string
	for key, value := range map[string]string{
		keyMsgState: m.Status, keyTarget: m.Target, keyResource: m.Resource, keyFrom: string(m.From),
		keyTo: string(m.To), keyStateModel: m.StateModel,
	} {
		if value == "" {
			missing = append(missing, key)
		}
	}
	if len(m.Partitions) == 0 {
		missing = append(missing, keyPartition)
	}
	if m.Resource != "" && checkName("resource", m.Resource) != nil { // the resource name is used in znode paths
		missing = append(missing, keyResource)
	}
	slices.Sort(missing)
	return missing
}
