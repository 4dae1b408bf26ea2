package schemasync

import (
	"maps"
	"slices"
)

// snapshot is the content of one context of a registry, including the soft-deleted versions.
type snapshot struct {
	mode     string
	versions map[versionKey]*version
	numbers  map[string][]int   // the sorted version numbers of each subject
	byID     map[int]versionKey // one of the versions with each ID
	// highestID is the highest ID in the snapshot. A registry assigns only higher ones.
	highestID int
	bytes     int64 // the estimated memory
}

func newSnapshot(mode string) *snapshot {
	return &snapshot{mode: mode, versions: map[versionKey]*version{}, numbers: map[string][]int{}, byID: map[int]versionKey{}}
}

// put adds or replaces a version.
func (s *snapshot) put(v *version) {
	if inOtherContext(v.Subject) { // it has its own IDs
		return
	}
	if at, known := slices.BinarySearch(s.numbers[v.Subject], v.Number); !known {
		s.numbers[v.Subject] = slices.Insert(s.numbers[v.Subject], at, v.Number)
		s.bytes += v.bytes()
	}
	s.versions[v.key()] = v
	if other, known := s.byID[v.ID]; !known || v.Subject < other.subject { // so that a message always names the same one
		s.byID[v.ID] = v.key()
	}
	s.highestID = max(s.highestID, v.ID)
}

// subjects returns the sorted names of the subjects.
func (s *snapshot) subjects() []string { return slices.Sorted(maps.Keys(s.numbers)) }

// of returns the versions of a subject in ascending order.
func (s *snapshot) of(subject string) []*version {
	all := make([]*version, len(s.numbers[subject]))
	for i, number := range s.numbers[subject] {
		all[i] = s.versions[versionKey{subject, number}]
	}
	return all
}

// latest returns the highest version of a subject, or nil.
func (s *snapshot) latest(subject string) *version {
	return s.versions[versionKey{subject, s.nextNumber(subject) - 1}]
}

// withID returns one of the versions that have an ID, or nil.
func (s *snapshot) withID(id int) *version {
	at, known := s.byID[id]
	if !known {
		return nil
	}
	return s.versions[at]
}

// find returns the highest version of a subject that has an ID, or nil.
func (s *snapshot) find(subject string, id int) *version {
	for _, number := range slices.Backward(s.numbers[subject]) {
		if v := s.versions[versionKey{subject, number}]; v.ID == id {
			return v
		}
	}
	return nil
}

// nextNumber returns the number after the highest version of a subject.
func (s *snapshot) nextNumber(subject string) int {
	numbers := s.numbers[subject]
	if len(numbers) == 0 {
		return 1
	}
	return numbers[len(numbers)-1] + 1
}
