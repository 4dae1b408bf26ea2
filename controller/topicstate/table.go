package topicstate

import (
	"cmp"
	"maps"
	"slices"

	"github.com/causeway-mirror/causeway/controller/boundary"
)

// Record is all that a direction stores about one of its source topics. It is one row, so it changes atomically.
type Record struct {
	State
	Target string `json:"target,omitempty"` // the name of the topic on the target

	Promotion *Promotion         `json:"promotion,omitempty"` // only while the target is the active cluster
	Returned  *boundary.Returned `json:"returned,omitempty"`
	Rebuild   *Rebuild           `json:"rebuild,omitempty"`
	Deletion  *Deletion          `json:"deletion,omitempty"` // in the phase Deleted; see Deletion.Manual
}

// Table is an immutable copy of a direction's records. The maps are by source topic.
type Table struct {
	Records map[string]Record

	// These maps are views of Records. Promoted has all topics that are active on the target, whatever their phase.
	Promoted map[string]*Promotion
	Returned map[string]*boundary.Returned
	Rebuilds map[string]*Rebuild
}

// NewTable returns the table of some records.
func NewTable(records map[string]Record) *Table {
	table := &Table{
		Records:  records,
		Promoted: map[string]*Promotion{},
		Returned: map[string]*boundary.Returned{},
		Rebuilds: map[string]*Rebuild{},
	}
	for name, record := range records {
		if record.Promotion != nil {
			table.Promoted[name] = record.Promotion
		}
		if record.Returned != nil {
			table.Returned[name] = record.Returned
		}
		if record.Rebuild != nil {
			table.Rebuilds[name] = record.Rebuild
		}
	}
	return table
}

// Transition is the new state of a topic; see State.After.
type Transition struct {
	State
	Target   string    // the name of the topic on the target
	Deletion *Deletion // see Record.Deletion
}

// Copies returns transitions for the opposite direction's copy of the records, by target topic.
func Copies(transitions map[string]Transition) map[string]Transition {
	copies := make(map[string]Transition, len(transitions))
	for name, next := range transitions {
		copies[next.Target] = Transition{State: next.Flipped(), Target: name, Deletion: next.Deletion}
	}
	return copies
}

// Change has the parts of the records that Store.Update replaces, by source topic. Only Transitions changes a state, and
// only to a higher generation. A nil entry in one of the other maps deletes that part.
type Change struct {
	Transitions map[string]Transition
	Promoted    map[string]*Promotion
	Returned    map[string]*boundary.Returned
	Rebuilds    map[string]*Rebuild
}

// apply returns the records that a change replaces.
func (c Change) apply(table *Table) map[string]Record {
	changed := map[string]Record{}
	edit := func(name string, change func(*Record)) {
		record, edited := changed[name]
		if !edited {
			record = table.Records[name]
		}
		change(&record)
		changed[name] = record
	}

	for name, next := range c.Transitions {
		if next.Generation > table.Records[name].Generation {
			edit(name, func(r *Record) {
				r.State = next.State
				r.Target = next.Target
				r.Deletion = next.Deletion
			})
		}
	}
	for name, promotion := range c.Promoted {
		edit(name, func(r *Record) { r.Promotion = promotion })
	}
	for name, returned := range c.Returned {
		edit(name, func(r *Record) { r.Returned = returned })
	}
	for name, rebuild := range c.Rebuilds {
		edit(name, func(r *Record) { r.Rebuild = rebuild })
	}

	for name, record := range changed {
		changed[name] = record.completed()
	}
	return changed
}

// completed returns the record with a Promotion if and only if the target is active and has the topic. The promotion
// repeats the state, because most readers get only the promotion.
func (r Record) completed() Record {
	if r.Active != Target || r.Phase == Deleted {
		r.Promotion = nil
		return r
	}
	// A topic that was created on the target has never been promoted, and has no cutover offsets.
	promotion := *cmp.Or(r.Promotion, &Promotion{Recorded: true})
	promotion.State = r.State
	promotion.Target = r.Target
	r.Promotion = &promotion
	return r
}

// Unsettled returns the topics in the phase Promoted, sorted.
func (t *Table) Unsettled() []string {
	names := slices.Sorted(maps.Keys(t.Promoted))
	return slices.DeleteFunc(names, func(name string) bool { return t.Promoted[name].Settled() })
}

// Has reports whether a record is active on a cluster, and is in a phase.
func (t *Table) Has(active Side, phase Phase) bool {
	for _, record := range t.Records {
		if record.Is(active, phase) {
			return true
		}
	}
	return false
}

// Select returns the promotions of some topics.
func (t *Table) Select(selected func(topic string) bool) map[string]*Promotion {
	promoted := maps.Clone(t.Promoted)
	maps.DeleteFunc(promoted, func(name string, _ *Promotion) bool { return !selected(name) })
	return promoted
}

// Rebuilt returns the definition of a topic whose rebuild has begun, or nil.
func (t *Table) Rebuilt(topic string) *Definition {
	return cmp.Or(t.Promoted[topic], &Promotion{}).Rebuilt
}
