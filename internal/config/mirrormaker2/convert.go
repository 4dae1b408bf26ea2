package mirrormaker2

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/causeway-mirror/causeway/internal/kafka/javaprops"
)

// Result is a converted configuration.
type Result struct {
	// YAML is the configuration file, or the Helm values if the input has a KafkaMirrorMaker2 resource. It starts with the
	// notes, as comments.
	YAML []byte
	// Notes are sorted by kind. If a note has the kind Unconverted, the file must be edited before it is used.
	Notes []Note
}

// file has the keys of config.File that the conversion sets. Marshalling a config.File would print every default, and
// would mask the references to secrets.
type file struct {
	Clusters *yaml.Node `yaml:"clusters"`
	Routes   []route    `yaml:"routes"`
}

// ConvertFile converts a properties file, or a JSON or YAML file with connectors or Strimzi resources. It detects the
// format from the content.
func ConvertFile(path string) (Result, error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return Result{}, err
	}
	text = bytes.TrimPrefix(text, []byte("\ufeff"))
	if !jsonStart.Match(text) && !kubernetesKind.Match(text) {
		properties, loadErr := javaprops.Load(path)
		if loadErr != nil {
			return Result{}, loadErr
		}
		return Convert(properties)
	}
	documents, err := decodeDocuments(text)
	if err != nil {
		return Result{}, err
	}
	s := newSource(map[string]string{})
	s.providers = usualProviders()
	s.findConnectors(documents, "")
	flows, err := s.connectorFlows()
	if err != nil {
		return Result{}, err
	}
	return s.convert(flows, func(key string) bool {
		return slices.ContainsFunc(s.disabled, func(prefix string) bool { return strings.HasPrefix(key, prefix) })
	})
}

// Convert converts the properties of MirrorMaker 2. It returns an error if they define no replication flow.
func Convert(properties map[string]string) (Result, error) {
	s := newSource(properties)
	aliases := javaprops.SplitList(s.first("", "clusters").value)
	if len(aliases) == 0 {
		return Result{}, errors.New("the property clusters is missing; the file must be the mm2.properties of connect-mirror-maker.sh, " +
			"a KafkaMirrorMaker2 resource of Strimzi, or the JSON of the connectors")
	}
	flows := enabledFlows(s, aliases)
	if len(flows) == 0 {
		return Result{}, fmt.Errorf("no replication flow is enabled; expected SOURCE->TARGET.enabled = true with two of the aliases %s, "+
			"and a list of topics that is not empty", strings.Join(aliases, ", "))
	}
	return s.convert(flows, func(key string) bool { return disabled(key, aliases, flows) })
}

// convert converts the enabled flows. disabled reports whether a key belongs to none of them.
func (s *source) convert(flows []flow, disabled func(key string) bool) (Result, error) {
	var out file
	clusters := &clusters{source: s}
	for _, f := range flows {
		out.Routes = append(out.Routes,
			f.route(clusters.add(f.from, f.consumerPrefixes()), clusters.add(f.to, f.producerPrefixes())))
	}
	out.Clusters = clusters.node()
	s.noteUnused(disabled)
	document := any(out)
	title := "Converted from the configuration of MirrorMaker 2."
	if s.chart != nil {
		s.keepVolumes()
		s.chart.Config = out
		document = s.chart
		title = "Values for the Helm chart of Causeway. Install it in the namespace of the Secrets."
	}
	slices.SortStableFunc(s.notes, func(a, b Note) int { return cmp.Compare(a.Kind, b.Kind) })

	text := bytes.NewBufferString(header(title, s.notes))
	encoder := yaml.NewEncoder(text)
	encoder.SetIndent(2)
	if err := errors.Join(encoder.Encode(document), encoder.Close()); err != nil {
		return Result{}, fmt.Errorf("encode the configuration: %w", err)
	}
	return Result{YAML: text.Bytes(), Notes: s.notes}, nil
}

// enabledFlows returns the flows that copy topics, in the order of the aliases.
func enabledFlows(s *source, aliases []string) (flows []flow) {
	for _, from := range aliases {
		for _, to := range aliases {
			f := flow{source: s, from: from, to: to, aliases: aliases}
			// MirrorMaker 2 starts a connector for every pair of clusters, so a global "enabled" applies to all pairs.
			if from != to && f.get("false", "enabled").isTrue() && f.get(".*", "topics").value != "" {
				flows = append(flows, f)
			}
		}
	}
	return flows
}

// disabled reports whether a key belongs to a flow that is not enabled, or to a cluster that no enabled flow uses.
func disabled(key string, aliases []string, flows []flow) bool {
	has := func(prefix string) bool { return strings.HasPrefix(key, prefix) }
	if strings.Contains(key, "->") { // a key with an unknown alias is probably a typo, and is not reported as unneeded
		return !slices.ContainsFunc(flows, func(f flow) bool { return has(f.prefix()) }) &&
			slices.ContainsFunc(aliases, func(from string) bool {
				return slices.ContainsFunc(aliases, func(to string) bool { return has(from + "->" + to + ".") })
			})
	}
	return slices.ContainsFunc(aliases, func(alias string) bool { return has(alias + ".") }) &&
		!slices.ContainsFunc(flows, func(f flow) bool { return has(f.from+".") || has(f.to+".") })
}

// header returns the notes as YAML comments.
func header(title string, notes []Note) string {
	titles := map[Kind]string{
		Unconverted: "NOT CONVERTED. Edit this file before you use it:",
		Variable:    "Set these environment variables:",
		Difference:  "No equivalent, or different in Causeway:",
		Unneeded:    "Not needed in Causeway:",
	}
	var b strings.Builder
	b.WriteString("# " + title + "\n# Stop MirrorMaker 2 before you start Causeway with this file.\n")
	for i, n := range notes {
		if i == 0 || notes[i-1].Kind != n.Kind {
			b.WriteString("#\n# " + titles[n.Kind] + "\n")
		}
		b.WriteString("#   " + strings.Join(strings.Fields(n.String()), " ") + "\n") // a line break would end the comment
	}
	return b.String() + "\n"
}

// String returns the key and the text.
func (n Note) String() string { return strings.TrimSuffix(n.Key+": "+n.Text, ": ") }
