package mirrormaker2

import (
	"fmt"
	"maps"
	"path"
	"regexp"
	"slices"
	"strings"
)

var (
	// podField matches the fields of a resource that only configure Kafka Connect, or how it runs.
	podField = regexp.MustCompile(`/spec\.(version|image|replicas|resources|jvmOptions|jmxOptions|logging|metricsConfig|\w+Probe)$|` +
		`\.(groupId|\w+StorageTopic|tasksMax|autoRestart|listOffsets|alterOffsets|version)$|` +
		`\.authentication\.(\w+TimeoutSeconds|http\w+|enableMetrics|includeAcceptHeader|accessTokenIsJwt|maxTokenExpirySeconds)$`)
	securityField = regexp.MustCompile(`\.(tls|authentication)\.`)
)

// addResource adds the connectors that Strimzi's operator creates for a KafkaMirrorMaker2 resource. In the layout of
// v1beta2, the mirrors refer to spec.clusters by alias. In that of v1, they contain their source, and share spec.target.
func (s *source) addResource(resource element) {
	spec := resource.get("spec")
	s.addPod(resource.get("metadata", "namespace"), spec)
	clusters := map[string]element{}
	for _, c := range spec.get("clusters").items() {
		clusters[c.get("alias").text()] = c
	}
	find := func(inline, alias element) element {
		found, ok := clusters[alias.text()]
		if inline.exists() {
			return inline
		} else if !ok {
			s.add(Note{Unconverted, alias.path, "is missing, or is not an alias in spec.clusters"})
			return inline
		}
		return found
	}
	for _, mirror := range spec.get("mirrors").items() {
		target := find(spec.get("target"), mirror.get("targetCluster"))
		workers := find(spec.get("target"), spec.get("connectCluster"))
		if workers.get("bootstrapServers").text() != target.get("bootstrapServers").text() {
			s.add(Note{Unconverted, spec.get("connectCluster").path, "is not the target of " + mirror.path + ", but Kafka Connect writes the records to it"})
		}
		shared := connectorConfig{}
		for _, name := range workers.get("config").keys() {
			value := workers.get("config", name)
			if strings.HasSuffix(name, ".converter") {
				shared.set(name, value)
			} else if provider, ok := strings.CutPrefix(name, "config.providers."); ok {
				s.providers[strings.TrimSuffix(provider, ".class")] = value.text()
			}
		}
		s.addCluster(shared, "source.cluster.", find(mirror.get("source"), mirror.get("sourceCluster")))
		s.addCluster(shared, "target.cluster.", target)
		s.addMirror(mirror, shared)
	}
	for _, field := range spec.unread() {
		switch {
		case podField.MatchString(field):
			s.add(Note{Unneeded, field, ""})
		case securityField.MatchString(field):
			s.add(Note{Unconverted, field, "is not supported; docs/guides/security.md#connect-to-kafka lists the supported settings"})
		default:
			s.add(Note{Difference, field, "is not converted; charts/causeway/values.yaml lists the values of the chart"})
		}
	}
}

// addMirror adds the connectors of one item of spec.mirrors. shared holds the properties of its clusters.
func (s *source) addMirror(mirror element, shared connectorConfig) {
	patterns := connectorConfig{}
	for _, kind := range []string{"topics", "groups"} {
		patterns.set(kind, mirror.get(kind+"Pattern"))
		patterns.set(kind+".exclude", mirror.get(kind+"BlacklistPattern"))
		patterns.set(kind+".exclude", mirror.get(kind+"ExcludePattern"))
	}
	id := len(s.connectors) + 1
	for _, class := range []string{sourceClass, checkpointClass, heartbeatClass} {
		spec := mirror.get(strings.ToLower(strings.TrimPrefix(class, "Mirror")) + "Connector")
		if !spec.exists() {
			continue
		}
		c := connector{path: spec.path, class: class, mirror: id, config: maps.Clone(shared)}
		c.config.setAll("", spec.get("config"))
		for name, pattern := range patterns {
			if classOf(name) == class {
				c.config[name] = pattern
			}
		}
		s.noteState(spec.get("state"), spec.get("pause"))
		s.connectors = append(s.connectors, c)
	}
}

// addCluster adds the client properties of a cluster to the properties of a connector.
func (s *source) addCluster(config connectorConfig, prefix string, spec element) {
	config.set(prefix+"alias", spec.get("alias"))
	config.set(prefix+"bootstrap.servers", spec.get("bootstrapServers"))
	tls := spec.get("tls")
	auth := spec.get("authentication")
	client, sasl := s.login(auth)
	protocol := "PLAINTEXT"
	if tls.exists() {
		protocol = "SSL"
	}
	if sasl {
		protocol = "SASL_" + protocol
	}
	config[prefix+"security.protocol"] = setting{spec.path, protocol, true}
	if trusted := s.trustedCertificates(tls.get("trustedCertificates"), auth.get("tlsTrustedCertificates")); trusted != "" {
		config[prefix+"ssl.truststore.certificates"] = setting{tls.path, trusted, true}
	}
	for name, value := range client {
		config[prefix+name] = setting{auth.path, value, true}
	}
	config.setAll(prefix, auth.get("config"))
	config.setAll(prefix, spec.get("config"))
}

// secretReference returns a reference to one key of a Secret, in the form that Strimzi's operator uses.
func secretReference(secret element, key string) string {
	return "${strimzisecrets:" + secret.get("secretName").text() + ":" + key + "}"
}

// secretField is like secretReference, and takes the key from a field.
func secretField(secret element, field string) string {
	return secretReference(secret, secret.get(field).text())
}

// trustedCertificates returns references to the CA certificates of the brokers and of the token endpoint, one per line.
func (s *source) trustedCertificates(brokers, endpoint element) string {
	items := brokers.items()
	switch {
	case len(endpoint.items()) == 0:
	case len(items) == 0: // a truststore would enable TLS, or replace the system's CAs for the brokers
		s.add(Note{Unconverted, endpoint.path, "the token endpoint has no truststore of its own; mount the certificate and set SSL_CERT_DIR in extraEnv"})
	default:
		s.add(Note{Difference, endpoint.path, "the brokers and the token endpoint share one truststore"})
		items = append(items, endpoint.items()...)
	}
	var references []string
	for _, item := range items {
		key := item.get("certificate").text()
		pattern := item.get("pattern")
		if key == "" {
			// Only the keys of the Secrets that Strimzi creates for its own CAs are known.
			if matched, _ := path.Match(pattern.text(), "ca.crt"); matched && strings.HasSuffix(item.get("secretName").text(), "-ca-cert") {
				key = "ca.crt"
				s.add(Note{Difference, pattern.path, "only the key ca.crt of the Secret is trusted"})
			} else {
				key = rewriteTag
				s.add(Note{Unconverted, pattern.path, "the keys of the Secret are unknown; replace " + rewriteTag + " with the key of the certificate"})
			}
		}
		if reference := secretReference(item, key); !slices.Contains(references, reference) {
			references = append(references, reference)
		}
	}
	return strings.Join(references, "\n")
}

// login returns the client properties for the section authentication, and whether they use SASL.
func (s *source) login(auth element) (client map[string]string, sasl bool) {
	password := func(module string) string {
		return fmt.Sprintf("%s required username=%q password=%q;", module, auth.get("username").text(),
			secretField(auth.get("passwordSecret"), "password"))
	}
	switch kind := auth.get("type").text(); kind {
	case "":
	case "tls":
		pair := auth.get("certificateAndKey")
		return map[string]string{
			"ssl.keystore.certificate.chain": secretField(pair, "certificate"),
			"ssl.keystore.key":               secretField(pair, "key"),
		}, false
	case "plain":
		return map[string]string{"sasl.mechanism": "PLAIN", "sasl.jaas.config": password("PlainLoginModule")}, true
	case "scram-sha-256", "scram-sha-512":
		return map[string]string{"sasl.mechanism": kind, "sasl.jaas.config": password("ScramLoginModule")}, true
	case "oauth":
		return map[string]string{"sasl.mechanism": "OAUTHBEARER", "sasl.jaas.config": s.oauthModule(auth)}, true
	case "custom": // the properties are in authentication.config
		return nil, auth.get("sasl").text() == "true"
	default:
		s.add(Note{Unconverted, auth.get("type").path, "must be tls, plain, scram-sha-256, scram-sha-512, oauth or custom"})
	}
	return nil, false
}

// oauthModule returns the login module for the authentication type oauth.
func (s *source) oauthModule(auth element) string {
	options := []string{"OAuthBearerLoginModule required"}
	for field, option := range map[string]string{
		"tokenEndpointUri": "token.endpoint.uri", "clientId": "client.id", "clientSecret": "client.secret", "scope": "scope",
		"accessToken": "access.token", "accessTokenLocation": "access.token.location",
		"clientAssertionLocation": "client.assertion.location",
	} {
		if value := auth.get(field); value.child("secretName").exists() {
			options = append(options, fmt.Sprintf("oauth.%s=%q", option, secretField(value, "key")))
		} else if value.exists() {
			options = append(options, fmt.Sprintf("oauth.%s=%q", option, value.text()))
		}
	}
	if skip := auth.get("disableTlsHostnameVerification"); skip.text() == "true" {
		s.add(Note{Difference, skip.path, "the host name of the token endpoint is always verified"})
	}
	slices.Sort(options[1:]) // the connectors of a resource must get equal values
	return strings.Join(options, " ") + ";"
}
