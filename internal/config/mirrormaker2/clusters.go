package mirrormaker2

import (
	"maps"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
	"github.com/causeway-mirror/causeway/internal/kafka/javaprops"
)

// clusters collects the connection settings of the flows.
type clusters struct {
	*source

	entries []clusterEntry
}

type clusterEntry struct {
	alias  string
	config cluster.Config
}

var (
	connectionKey = regexp.MustCompile(`^(bootstrap\.servers|client\.(id|rack)|security\.(protocol|providers)|(ssl|sasl)\..+)$`)
	// listenerName matches the prefix of an address such as SSL://kafka:9093, which Java clients ignore.
	listenerName = regexp.MustCompile(`^[\w.-]+://`)
)

// add converts the settings of one client, and returns the name of its cluster. prefixes are the prefixes of the
// client's properties, with the highest precedence first.
//
// MirrorMaker 2 can read from and write to one cluster with different credentials. A Causeway cluster has one set of
// credentials, so each further set gets its own name.
func (c *clusters) add(alias string, prefixes []string) string {
	values, origins := c.client(prefixes)
	config := c.parse(alias, values, origins)
	variants := 0
	for _, e := range c.entries {
		if e.alias != alias {
			continue
		}
		variants++
		config.Name = e.config.Name
		if reflect.DeepEqual(config, e.config) { //nolint:govet // only the login holds an error, and it is nil here
			return config.Name
		}
	}
	if variants > 0 {
		config.Name = alias + "-" + strconv.Itoa(variants+1)
		c.note(Difference, alias+".bootstrap.servers",
			"the flows connect to "+alias+" with different settings, so it is also listed as "+config.Name)
	}
	c.entries = append(c.entries, clusterEntry{alias, config})
	return config.Name
}

// client returns the connection properties of a client, and the key in the file that each property comes from.
func (c *clusters) client(prefixes []string) (values, origins map[string]string) {
	values = map[string]string{}
	origins = map[string]string{}
	for _, prefix := range slices.Backward(prefixes) {
		for key, value := range c.properties {
			if name, ok := strings.CutPrefix(key, prefix); ok && connectionKey.MatchString(name) {
				values[name] = value
				origins[name] = key
				c.used[key] = true
			}
		}
	}
	return values, origins
}

// parse converts the properties of one client, and adds notes for those that the configuration file cannot express.
func (c *clusters) parse(alias string, values, origins map[string]string) cluster.Config {
	origin := func(name string) string {
		if key := origins[name]; key != "" {
			return key
		}
		return alias + "." + name
	}
	supplyLogin(values)
	config, errs := javaprops.Parse(alias, values)
	for _, err := range errs {
		kind := Unconverted
		if strings.HasPrefix(err.Key, "ssl.") || strings.HasPrefix(err.Key, "sasl.login.refresh.") {
			kind = Difference // the connection works without the property
		}
		c.note(kind, origin(err.Key), err.Reason)
	}
	for _, name := range config.Ignored {
		c.note(Unneeded, origin(name), "")
	}
	config.Ignored = nil
	c.useFiles(&config.TLS)
	for i, address := range config.Bootstrap {
		config.Bootstrap[i] = listenerName.ReplaceAllString(address, "")
	}
	if len(config.Bootstrap) == 0 {
		c.note(Unconverted, origin("bootstrap.servers"), "is missing")
	}
	if config.TLS.SkipHostname {
		c.note(Difference, origin("ssl.endpoint.identification.algorithm"),
			"host names are always verified; if the certificates have another name than the brokers, set tls.server_name")
	}
	if config.SASL.Unsecured != nil {
		c.note(Unconverted, origin("sasl.jaas.config"),
			"unsecured OAUTHBEARER tokens cannot be configured in this file; set sasl.token_file")
	}
	for _, name := range slices.Sorted(maps.Keys(values)) {
		if name == "ssl.protocol" || name == "ssl.enabled.protocols" {
			c.note(Difference, origin(name), "TLS 1.2 and 1.3 are always allowed")
		}
		if strings.HasPrefix(name, "sasl.oauthbearer.assertion.claim.") && strings.HasSuffix(name, ".seconds") {
			c.note(Difference, origin(name), "assertions have the default lifetime")
		}
	}
	return config
}

// useFiles replaces inline PEM with the files that its config provider reads. Causeway reads the files again after the
// certificates are renewed.
func (c *clusters) useFiles(tls *cluster.TLS) {
	if trust := tls.TrustStore; c.isFile(trust.Certificates) {
		tls.CAFile = c.file(trust.Certificates)
		tls.TrustStore = cluster.Store{}
	}
	if keys := tls.KeyStore; c.isFile(keys.Certificates) && c.isFile(keys.Key.Reveal()) {
		tls.CertFile = c.file(keys.Certificates)
		tls.KeyFile = c.file(keys.Key.Reveal())
		tls.KeyStore = cluster.Store{}
	}
}

// external stands for a value that is not in the properties file. Like a reference to a config provider, it becomes an
// environment variable.
const external = "${external}"

// supplyLogin adds a login module for PLAIN or SCRAM if the real one is in a JAAS file or comes from a config provider.
func supplyLogin(values map[string]string) {
	jaas := strings.TrimSpace(values["sasl.jaas.config"])
	if jaas != "" && !strings.HasPrefix(jaas, "${") {
		return
	}
	const options = ` required username="` + external + `" password="` + external + `";`
	switch mechanism := strings.ToUpper(strings.TrimSpace(values["sasl.mechanism"])); {
	case mechanism == "PLAIN":
		values["sasl.jaas.config"] = "PlainLoginModule" + options
	case strings.HasPrefix(mechanism, "SCRAM-"):
		values["sasl.jaas.config"] = "ScramLoginModule" + options
	}
}

// node returns the section clusters.
func (c *clusters) node() *yaml.Node {
	all := &yaml.Node{Kind: yaml.MappingNode}
	for _, e := range c.entries {
		name := e.config.Name
		e.config.Name = "" // the key is the name
		all.Content = append(all.Content, scalar(name), c.encode(reflect.ValueOf(e.config), []string{name}))
	}
	return all
}
