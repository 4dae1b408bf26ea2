package registrytest

// Product describes how one registry product behaves. A test can copy a product and change a field.
type Product struct {
	// Name identifies the product in test names. It has no effect on behaviour.
	Name string

	// RejectsModeChanges makes PUT and DELETE on /mode fail with HTTP 405. Every known subject reports the global mode.
	RejectsModeChanges bool
	// RegistrationIgnoresMode makes a registration ignore the mode, the requested ID and the requested version.
	RegistrationIgnoresMode bool
	// KnownSchemaBypassesMode makes the registration of a schema that the subject already has succeed in every mode.
	KnownSchemaBypassesMode bool
	// ImportModePurgesDeleted makes a change to IMPORT without force=true hard-delete the soft-deleted versions.
	ImportModePurgesDeleted bool

	// ImportReplacesVersion makes an import replace a version that exists. Otherwise the import returns the old ID,
	// or fails with HTTP 500 if the version is soft-deleted.
	ImportReplacesVersion bool
	// ImportSkipsKnownSchema makes an import return the old ID and store nothing if the subject already has the
	// schema, whichever ID and version were requested.
	ImportSkipsKnownSchema bool
	// ImportDropsMetadata makes an import discard the metadata and the rule set.
	ImportDropsMetadata bool
	// ImportAcceptsInvalidDefaults makes an import accept an Avro default that does not match the type of its field.
	ImportAcceptsInvalidDefaults bool
	// ImportAcceptsDeletedReferences makes an import accept a reference to a soft-deleted version.
	ImportAcceptsDeletedReferences bool

	// AcceptsInvalidDefaults makes every registration accept an invalid Avro default.
	AcceptsInvalidDefaults bool
	// RegistrationPurgesDeleted makes a registration or an import hard-delete the subject's lower soft-deleted
	// versions that have the same ID.
	RegistrationPurgesDeleted bool
	// KeepsMetadata makes the registry store the metadata of a schema.
	KeepsMetadata bool
	// KeepsRuleSet makes the registry store the rule set of a schema.
	KeepsRuleSet bool
	// MetadataBelongsToVersion makes schemas that differ only in metadata or rule set share an ID. GET /schemas and
	// GET /schemas/ids/N then omit both fields.
	MetadataBelongsToVersion bool
	// Format is the way in which the registry rewrites the text of a schema.
	Format Format

	// HardDeleteKeepsID keeps an ID readable after the hard delete of its last version.
	HardDeleteKeepsID bool
	// HardDeleteKeepsSubject makes the hard delete of a version keep the subject's mode, config and highest version
	// number. Only the hard delete of the subject removes them.
	HardDeleteKeepsSubject bool
	// DeletedReferrerBlocksHardDelete rejects the hard delete of a version that a soft-deleted version references.
	DeletedReferrerBlocksHardDelete bool

	// HasContexts gives each context, such as ".dr" in the subject ":.dr:orders", its own IDs, mode and config.
	HasContexts bool
	// QualifiesSubjects makes responses contain the context of a subject. It also lets the parameters subject and
	// subjectPrefix and a reference select a context, and makes GET /subjects list all contexts.
	QualifiesSubjects bool
	// ReadsSearchContexts makes a lookup, and the request for a version, try all other contexts if the default context
	// has no match.
	ReadsSearchContexts bool
	// ContextSettingsCanBeAbsent makes GET /mode and GET /config of a context fail like those of a subject, unless the
	// context has that setting or the request has defaultToGlobal=true.
	ContextSettingsCanBeAbsent bool

	// ListOrder is the order of GET /schemas.
	ListOrder ListOrder
	// ListLimit is the default and the maximum number of entries in a response to GET /schemas. Zero means no limit.
	ListLimit int
	// ListOrderIsUnstable reverses the versions that share an ID in every second response to GET /schemas, starting
	// with the first. The real order is random. Consecutive pages can therefore repeat one version and omit another.
	// The field only applies to OrderByID.
	ListOrderIsUnstable bool
	// ListIgnoresParameters makes GET /schemas ignore offset and limit, and makes all lists ignore subjectPrefix.
	ListIgnoresParameters bool
	// ListInvertsDeleted makes GET /schemas include soft-deleted versions only if deleted=true is absent.
	ListInvertsDeleted bool
	// ListHasNullReferences makes GET /schemas return "references": null for a schema without references.
	ListHasNullReferences bool
	// EmptySubjectListIsNull makes GET /subjects return null for a context that exists and has no subject.
	EmptySubjectListIsNull bool

	// DetailedResponses adds the field "deleted" to versions, the subject and version to GET /schemas/ids/N, and the
	// version and schema to the response to a registration.
	DetailedResponses bool
	// OmitsAvroType omits "schemaType": "AVRO" from all responses except GET /schemas.
	OmitsAvroType bool
	// AddsVersionProperty adds the metadata property "confluent:version" to the response for a single version.
	AddsVersionProperty bool
	// UnknownIDHasEmptyVersions makes GET /schemas/ids/N/versions return an empty list instead of error 40403.
	UnknownIDHasEmptyVersions bool
	// IncompatibleCode is the error code for an incompatible schema.
	IncompatibleCode int
	// AlreadyDeletedCode is the error code for the soft delete of a soft-deleted version.
	AlreadyDeletedCode int
	// PlainRoutingErrors makes the response for an unknown path or method plain text instead of JSON.
	PlainRoutingErrors bool
	// ServerIDResponse is the JSON response to GET /v1/metadata/id. If it is empty, the path does not exist.
	ServerIDResponse string
	// HasExporters makes GET /exporters return an empty list instead of HTTP 404.
	HasExporters bool

	// ConfigUpdate is the effect of PUT /config.
	ConfigUpdate ConfigUpdate
	// ConfigDeleteAlwaysSucceeds makes DELETE /config/S return the global level, even if the subject has no config.
	// Otherwise the response is the deleted config, or error 40401.
	ConfigDeleteAlwaysSucceeds bool
}

// Format is a way to rewrite the text of a schema.
type Format int

const (
	// FormatUnchanged keeps the text.
	FormatUnchanged Format = iota
	// FormatCompact removes white space from JSON. It indents Protobuf and removes the comments.
	FormatCompact
	// FormatSorted removes white space from JSON and sorts the keys. It indents Protobuf and keeps the comments.
	FormatSorted
)

// ListOrder is an order of GET /schemas.
type ListOrder int

const (
	// OrderBySubject sorts by subject name, and then by version.
	OrderBySubject ListOrder = iota
	// OrderByID sorts by schema ID.
	OrderByID
	// OrderByCreation sorts by the creation of the subject, and then by version. It also applies to GET /subjects.
	OrderByCreation
)

// ConfigUpdate is an effect of PUT /config.
type ConfigUpdate int

const (
	// ConfigMerge changes the fields in the request and keeps the other fields.
	ConfigMerge ConfigUpdate = iota
	// ConfigReplace replaces all fields. It ignores a request without a compatibility level.
	ConfigReplace
	// ConfigLevelOnly stores only the compatibility level. It rejects a request without a level.
	ConfigLevelOnly
)

const confluentServerID = `{"scope":{"path":[],"clusters":{"kafka-cluster":"fake","schema-registry-cluster":"fake"}}}`

// Confluent is Confluent Schema Registry 8.1.5, community edition.
var Confluent = Product{
	Name:                            "Confluent",
	KnownSchemaBypassesMode:         true,
	ImportModePurgesDeleted:         true,
	ImportReplacesVersion:           true,
	ImportAcceptsInvalidDefaults:    true,
	ImportAcceptsDeletedReferences:  true,
	RegistrationPurgesDeleted:       true,
	KeepsMetadata:                   true,
	Format:                          FormatCompact,
	DeletedReferrerBlocksHardDelete: true,
	HasContexts:                     true,
	QualifiesSubjects:               true,
	ReadsSearchContexts:             true,
	ContextSettingsCanBeAbsent:      true,
	ListOrder:                       OrderBySubject,
	ListLimit:                       1000,
	DetailedResponses:               true,
	IncompatibleCode:                40901,
	AlreadyDeletedCode:              codeVersionSoftDeleted,
	ServerIDResponse:                confluentServerID,
	ConfigUpdate:                    ConfigMerge,
}

// AxonOps is AxonOps Schema Registry of April 2026, with memory storage.
var AxonOps = Product{
	Name:                     "AxonOps",
	ImportSkipsKnownSchema:   true,
	ImportDropsMetadata:      true,
	KeepsMetadata:            true,
	KeepsRuleSet:             true,
	MetadataBelongsToVersion: true,
	Format:                   FormatUnchanged,
	HardDeleteKeepsSubject:   true,
	HasContexts:              true,
	ListOrder:                OrderByID,
	ListOrderIsUnstable:      true,
	EmptySubjectListIsNull:   true,
	AddsVersionProperty:      true,
	IncompatibleCode:         409,
	AlreadyDeletedCode:       codeVersionNotFound,
	ServerIDResponse:         `{"id":""}`,
	HasExporters:             true,
	ConfigUpdate:             ConfigReplace,
}

// Karapace is Karapace 6.2.0.
var Karapace = Product{
	Name:                       "Karapace",
	RejectsModeChanges:         true,
	RegistrationIgnoresMode:    true,
	AcceptsInvalidDefaults:     true,
	Format:                     FormatSorted,
	HardDeleteKeepsID:          true,
	ListOrder:                  OrderByCreation,
	ListIgnoresParameters:      true,
	ListInvertsDeleted:         true,
	ListHasNullReferences:      true,
	OmitsAvroType:              true,
	UnknownIDHasEmptyVersions:  true,
	IncompatibleCode:           409,
	AlreadyDeletedCode:         codeVersionSoftDeleted,
	PlainRoutingErrors:         true,
	ConfigUpdate:               ConfigLevelOnly,
	ConfigDeleteAlwaysSucceeds: true,
}

// Apicurio stores the mode IMPORT, but a registration ignores the mode and the requested ID and version.
// There is no recording of Apicurio Registry, so the other behaviours are neutral and may differ from the product.
var Apicurio = Product{
	Name:                    "Apicurio",
	RegistrationIgnoresMode: true,
	IncompatibleCode:        409,
	AlreadyDeletedCode:      codeVersionSoftDeleted,
}

// Products lists the products that have a recording.
var Products = []Product{Confluent, AxonOps, Karapace}
