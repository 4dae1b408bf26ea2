package mirrormaker2

import (
	"path"
	"reflect"
	"slices"
	"strconv"
	"strings"
)

// chartValues are the values of charts/causeway that the conversion of a KafkaMirrorMaker2 resource sets.
type chartValues struct {
	Config            file             `yaml:"config"`
	SecretMounts      []secretMount    `yaml:"secretMounts,omitempty"`
	ExtraEnv          []map[string]any `yaml:"extraEnv,omitempty"`
	ExtraVolumes      []map[string]any `yaml:"extraVolumes,omitempty"`
	ExtraVolumeMounts []map[string]any `yaml:"extraVolumeMounts,omitempty"`

	namespace string
	mounts    []podMount // the volumes of the resources; only those that the configuration refers to are kept
}

type secretMount struct {
	Secret    string `yaml:"secret"`
	MountPath string `yaml:"mountPath"`
}

// podMount is a volume of MirrorMaker 2 and its volumeMount.
type podMount struct {
	origin        string
	volume, mount map[string]any
}

// addPod collects the environment variables and the volumes of a resource, to which its config providers can refer.
func (s *source) addPod(namespace, spec element) {
	if s.chart == nil {
		s.chart = &chartValues{namespace: namespace.text()}
	} else if namespace.text() != s.chart.namespace {
		s.add(Note{Unconverted, namespace.path, "differs from that of the first resource; import each namespace separately"})
	}
	external := spec.get("externalConfiguration")
	container := spec.get("template", "connectContainer")
	for _, env := range append(external.get("env").items(), container.get("env").items()...) {
		if variable := env.object(); variable["valueFrom"] == nil {
			s.add(Note{Difference, env.path, "the value of " + env.get("name").text() + " is not copied to extraEnv, because it may be a secret"})
		} else if !s.chart.addEnv(variable) {
			s.add(Note{Unconverted, env.path, "another resource gives this variable another value; import the resources separately"})
		}
	}
	for _, volume := range external.get("volumes").items() {
		dir := path.Join("/opt/kafka/external-configuration", volume.get("name").text())
		s.chart.mounts = append(s.chart.mounts, podMount{volume.path, volume.object(), map[string]any{"mountPath": dir}})
	}
	for _, volume := range spec.get("template", "pod", "volumes").items() {
		for _, mount := range container.get("volumeMounts").items() {
			if mount.get("name").text() == volume.get("name").text() {
				s.chart.mounts = append(s.chart.mounts, podMount{mount.path, volume.object(), mount.object()})
			}
		}
	}
}

// env returns the item of extraEnv with a name, or nil.
func (c *chartValues) env(name any) map[string]any {
	for _, variable := range c.ExtraEnv {
		if variable["name"] == name {
			return variable
		}
	}
	return nil
}

// addEnv adds an item to extraEnv. It returns false if another item has the same name.
func (c *chartValues) addEnv(variable map[string]any) bool {
	if known := c.env(variable["name"]); known != nil {
		return reflect.DeepEqual(known, variable)
	}
	c.ExtraEnv = append(c.ExtraEnv, variable)
	return true
}

// secretName returns the name of the Secret in a reference to KubernetesSecretConfigProvider: [NAMESPACE/]NAME.
func (s *source) secretName(location string) string {
	namespace, name := path.Split(location)
	if namespace != "" && namespace != s.chart.namespace+"/" {
		s.add(Note{Difference, "Secret " + location, "must be in the namespace of the release, because a pod cannot use a Secret of another namespace"})
	}
	return name
}

// mountSecret adds a Secret to secretMounts, and returns its directory.
func (s *source) mountSecret(location string) string {
	name := s.secretName(location)
	mount := secretMount{Secret: name, MountPath: "/etc/causeway/secrets/" + name}
	if !slices.Contains(s.chart.SecretMounts, mount) {
		s.chart.SecretMounts = append(s.chart.SecretMounts, mount)
	}
	return mount.MountPath
}

// keepVolumes keeps the volumes whose files the configuration refers to. They are mounted at the same paths as before.
func (s *source) keepVolumes() {
	chart := s.chart
	for _, mounted := range chart.mounts {
		dir, _ := mounted.mount["mountPath"].(string)
		dir = path.Clean(dir) + "/"
		i := slices.IndexFunc(chart.ExtraVolumeMounts, func(known map[string]any) bool {
			return known["mountPath"] == mounted.mount["mountPath"]
		})
		name := "imported-" + strconv.Itoa(len(chart.ExtraVolumes)) // the original name may be that of a volume of the chart
		switch {
		case !slices.ContainsFunc(s.values, func(value string) bool { return strings.HasPrefix(value+"/", dir) }):
			s.add(Note{Difference, mounted.origin, "is not mounted, because the configuration refers to none of its files"})
		case i < 0:
			mounted.volume["name"] = name
			mounted.mount["name"] = name
			chart.ExtraVolumes = append(chart.ExtraVolumes, mounted.volume)
			chart.ExtraVolumeMounts = append(chart.ExtraVolumeMounts, mounted.mount)
		default:
			mounted.volume["name"] = chart.ExtraVolumes[i]["name"]
			if !reflect.DeepEqual(mounted.volume, chart.ExtraVolumes[i]) {
				s.add(Note{Unconverted, mounted.origin, "another resource mounts another volume at this path; import the resources separately"})
			}
		}
	}
}
