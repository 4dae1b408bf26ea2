package ui_test

import (
	"time"

	"github.com/causeway-mirror/causeway/controller/schemasync"
)

type fakeSchemas struct{}

// Report returns one subject for each state. One name has markup and a character that reverses the text.
func (fakeSchemas) Report() schemasync.Report {
	subject := func(topic string, state schemasync.State, copied int, reason string) schemasync.Subject {
		return schemasync.Subject{
			Name: topic + "-value", TargetName: topic + "-value", Topic: topic,
			State: state, Reason: reason, Versions: 3, Copied: copied,
		}
	}
	renamed := subject("topic-0000", schemasync.Synced, 3, "")
	renamed.TargetName = "east.topic-0000-value"
	renamed.OnlyOnTarget = 1

	return schemasync.Report{
		Enabled:    true,
		Source:     schemasync.RegistryState{Cluster: "sjc1", URL: "https://registry.sjc1.example:8081", Mode: "READWRITE"},
		Target:     schemasync.RegistryState{Cluster: "dca1", URL: "https://registry.dca1.example:8081", Mode: "READWRITE"},
		ComparedAt: time.Now().Add(-4 * time.Second),
		Subjects: []schemasync.Subject{
			{
				Name: "com.example.<b>Address\u202e", State: schemasync.NotSelected, Versions: 1,
				Reason: "the subject is named after no topic, so it is not synced",
			},
			renamed,
			subject("topic-0001", schemasync.Conflict, 2, "version 3: the target has another schema with ID 107"),
			subject("topic-0002", schemasync.Changed, 2, "version 3: the target has stored the schema with ID 12, not 108"),
			subject("topic-0003", schemasync.Failed, 0, "version 1: the target has rejected the schema type PROTOBUF"),
			subject("topic-0004", schemasync.Pending, 2, "version 3 is not imported yet"),
			subject("topic-0005", schemasync.Relocated, 3, "the target has ID 93 as version 4, not 3"),
			subject("topic-0006", schemasync.Differs, 3, "the compatibility is FULL on the source, and NONE on the target"),
		},
	}
}
