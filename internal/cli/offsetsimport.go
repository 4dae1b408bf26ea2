package cli

import (
	"errors"
	"fmt"

	"github.com/causeway-mirror/causeway/internal/api"
	"github.com/causeway-mirror/causeway/internal/human"
	"github.com/causeway-mirror/causeway/internal/route"
)

// exportedPosition returns the entry of a partition in an exported file.
func exportedPosition(p *api.Partition) position {
	saved := position{Topic: p.Topic, Partition: p.Partition, Offset: p.Committed}
	if p.Acked >= 0 { // a partition that has not started shows the current topic ID, which may not be that of its checkpoint
		saved.TopicID = p.SourceTopicID
	}
	return saved
}

// checkTopicIDs rejects positions that were exported before their source topic was recreated. The records of the new
// topic before such a position would be skipped.
func checkTopicIDs(positions []position, parts []api.Partition) error {
	exportedIDs := map[string]string{}
	for _, p := range positions {
		if p.TopicID != "" {
			exportedIDs[p.Topic] = p.TopicID
		}
	}
	var errs []error
	for i := range parts {
		p := &parts[i]
		if id := exportedIDs[p.Topic]; id != "" && p.SourceTopicID != "" && p.SourceTopicID != id {
			errs = append(errs, fmt.Errorf("source topic %s has the ID %s, but the file has source_topic_id %s: the topic was "+
				"recreated or is on another cluster; remove its entries from the file", p.Topic, p.SourceTopicID, id))
			delete(exportedIDs, p.Topic)
		}
	}
	return errors.Join(errs...)
}

// importWarnings names the partitions that an import rewinds, and the topics whose ID could not be compared. parts is
// the state before the import.
func importWarnings(positions []position, parts []api.Partition) (warnings []string) {
	copied, handled := map[route.Partition]route.Offset{}, map[string]bool{}
	for i := range parts {
		p := &parts[i]
		copied[route.Partition{Topic: p.Topic, Partition: p.Partition}] = max(p.Acked, p.Committed)
		handled[p.Topic] = handled[p.Topic] || p.SourceTopicID != ""
	}
	for _, p := range positions {
		if was := copied[p.of()]; was > p.Offset {
			warnings = append(warnings, fmt.Sprintf("warning: %s was rewound from offset %d to %d, which copies at least %s again",
				p.of(), was, p.Offset, human.Plural(was-p.Offset, "offset")))
		}
		if p.TopicID != "" && !handled[p.Topic] {
			handled[p.Topic] = true
			warnings = append(warnings, "warning: the ID of source topic "+p.Topic+" is unknown and was not compared with the file")
		}
	}
	return warnings
}
