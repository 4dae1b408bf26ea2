package local

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"

	"github.com/causeway-mirror/causeway/internal/control"
	"github.com/causeway-mirror/causeway/internal/coordination"
	"github.com/causeway-mirror/causeway/internal/replace"
	"github.com/causeway-mirror/causeway/internal/route"
)

// The files in the state directory. Older releases reject unknown fields in settingsFile, so no fields can be added to
// that file.
const (
	settingsFile     = "settings.json"
	coordinationFile = "coordination.json"
	routeFile        = "route.json" // a separate file, because an operator deletes it to change the route
	fileVersion      = 1
)

type storedSettings struct {
	Version int                      `json:"v"`
	Topics  map[string]control.Topic `json:"topics"`
}

type storedCoordination struct {
	Version  int                    `json:"v"`
	Topics   map[string]storedTopic `json:"topics,omitempty"`
	Excluded []string               `json:"excluded,omitempty"`
	// Commands maps topic → partition → the fields of control.Command.Write.
	Commands map[string]map[int32]map[string]string `json:"commands,omitempty"`
}

type storedTopic struct {
	Partitions int32  `json:"partitions"`
	Origin     string `json:"origin,omitempty"`
}

type storedRoute struct {
	Version int                `json:"v"`
	Route   coordination.Route `json:"route"`
}

// files stores the coordination state in the state directory. It writes a file only when the file's content changes.
type files struct {
	dir     string
	written map[string][]byte
}

// load reads the files into d.
func load(dir string, d *data) (*files, error) {
	if dir == "" {
		return &files{}, nil
	}
	settings, state, record := &storedSettings{}, &storedCoordination{}, &storedRoute{}
	err := errors.Join(
		read(filepath.Join(dir, settingsFile), settings, &settings.Version, func() error { return settings.apply(d) }),
		read(filepath.Join(dir, coordinationFile), state, &state.Version, func() error { return state.apply(d) }),
		read(filepath.Join(dir, routeFile), record, &record.Version, func() error { d.route = record.Route; return nil }),
	)
	if err != nil {
		return nil, err
	}
	written, err := encode(d)
	return &files{dir: dir, written: written}, err
}

// read decodes a file, rejecting unknown fields, checks the file's version and calls the function apply. A missing file
// is not an error.
func read(path string, into any, version *int, apply func() error) error {
	text, err := os.ReadFile(path)
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	decoder := json.NewDecoder(bytes.NewReader(text))
	decoder.DisallowUnknownFields()
	if err = decoder.Decode(into); err == nil && *version != fileVersion {
		err = fmt.Errorf("v: %d: must be %d", *version, fileVersion)
	}
	if err == nil {
		err = apply()
	}
	if err != nil {
		return fmt.Errorf("read %s: %w", path, err)
	}
	return nil
}

func (s *storedSettings) apply(d *data) error {
	for name, topic := range s.Topics {
		if err := topic.Validate(); err != nil {
			return fmt.Errorf("topic %s: %w", name, err)
		}
		if !topic.IsZero() {
			d.Settings[name] = topic
		}
	}
	return nil
}

func (s *storedCoordination) apply(d *data) error {
	for name, topic := range s.Topics {
		if topic.Partitions < 0 || topic.Partitions > coordination.MaxPartitions {
			return fmt.Errorf("topic %s: partitions: %d: must be 0 to %d", name, topic.Partitions, coordination.MaxPartitions)
		}
		d.Topics[name] = coordination.Topic{Name: name, Partitions: topic.Partitions, Origin: topic.Origin}.Clone()
	}
	for _, name := range s.Excluded {
		d.Excluded[name] = true
	}
	for name, commands := range s.Commands {
		for n, fields := range commands {
			p := route.Partition{Topic: name, Partition: n}
			command, err := control.ReadCommand(fields)
			if err != nil {
				return fmt.Errorf("command for %s: %w", p, err)
			}
			d.commands[p] = coordination.Command{Command: command, Partition: p}
		}
	}
	return nil
}

// save stores d. It writes the topic list before the settings. After a crash between these two writes, a removed topic
// is gone but its settings remain, which is harmless. In the opposite order, a crash could leave a topic without its
// settings, and a paused topic would be copied.
func (f *files) save(d *data) error {
	if f.dir == "" {
		return nil
	}
	contents, err := encode(d)
	if err != nil {
		return err
	}
	for _, name := range []string{coordinationFile, settingsFile, routeFile} {
		if bytes.Equal(contents[name], f.written[name]) {
			continue
		}
		if err := replace.File(filepath.Join(f.dir, name), append(contents[name], '\n')); err != nil {
			return fmt.Errorf("store %s: %w", name, err)
		}
		f.written[name] = contents[name]
	}
	return nil
}

// encode returns the content of each file.
func encode(d *data) (map[string][]byte, error) {
	settings := storedSettings{Version: fileVersion, Topics: map[string]control.Topic{}}
	for name, topic := range d.Settings {
		settings.Topics[name] = topic.Clone()
	}
	for name, topic := range d.Topics { // the assignment is not saved to disk, so copy its pause flags into the topic settings
		for n := range topic.Assigned {
			if own := settings.Topics[name]; topic.Blacklisted(n) {
				own.Pause(n, true)
				settings.Topics[name] = own
			}
		}
	}
	state := storedCoordination{
		Version: fileVersion, Topics: map[string]storedTopic{}, Excluded: slices.Sorted(maps.Keys(d.Excluded)),
		Commands: map[string]map[int32]map[string]string{},
	}
	for name, topic := range d.Topics {
		if topic.Origin != coordination.OriginDiscovered || d.Excluded[name] { // other topics are not stored, because discovery finds them again
			state.Topics[name] = storedTopic{Partitions: topic.Partitions, Origin: topic.Origin}
		}
	}
	for p, command := range d.commands {
		if state.Commands[p.Topic] == nil {
			state.Commands[p.Topic] = map[int32]map[string]string{}
		}
		state.Commands[p.Topic][p.Partition] = map[string]string{}
		command.Write(state.Commands[p.Topic][p.Partition])
	}
	record := storedRoute{Version: fileVersion}
	if len(d.route.Topics) > 0 { // store the route only after a topic has started; until then, an operator can still fix a configuration typo
		record.Route = d.route
	}
	settingsText, settingsErr := json.Marshal(settings)
	stateText, stateErr := json.Marshal(state)
	routeText, routeErr := json.Marshal(record)
	return map[string][]byte{settingsFile: settingsText, coordinationFile: stateText, routeFile: routeText},
		errors.Join(settingsErr, stateErr, routeErr)
}
