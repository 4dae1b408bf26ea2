package registrytest

import (
	"encoding/json"
	"strconv"
)

// versionResponse is the JSON form of a version. Each endpoint omits some fields.
// It only shares immutable data with the store, so it can be encoded without the lock.
type versionResponse struct {
	Subject string `json:"subject,omitempty"`
	Version int    `json:"version,omitempty"`
	ID      int    `json:"id,omitempty"`
	Type    string `json:"schemaType,omitempty"`
	// References is an interface so that it can be absent or null.
	References any             `json:"references,omitempty"`
	Metadata   json.RawMessage `json:"metadata,omitempty"`
	RuleSet    json.RawMessage `json:"ruleSet,omitempty"`
	Text       string          `json:"schema,omitempty"`
	Deleted    *bool           `json:"deleted,omitempty"`
}

type modeBody struct {
	Mode string `json:"mode"`
}

func displayName(product Product, stored *entry) string {
	if product.QualifiesSubjects {
		return stored.qualifiedName
	}
	return stored.subject.name
}

func schemaResponse(product Product, schema Schema) versionResponse {
	response := versionResponse{
		Type:     schema.Type,
		Metadata: schema.Metadata,
		RuleSet:  schema.RuleSet,
		Text:     schema.Text,
	}
	if len(schema.References) > 0 {
		response.References = schema.References
	}
	if product.OmitsAvroType && schema.Type == typeAvro {
		response.Type = ""
	}
	return response
}

func entryResponse(product Product, stored *entry) versionResponse {
	response := schemaResponse(product, stored.schema)
	response.Subject = displayName(product, stored)
	response.Version = stored.version
	response.ID = stored.id
	if product.DetailedResponses {
		response.Deleted = new(stored.deleted)
	}
	return response
}

func singleVersionResponse(product Product, stored *entry) versionResponse {
	response := entryResponse(product, stored)
	if product.AddsVersionProperty {
		response.Metadata = withVersionProperty(response.Metadata, stored.version)
	}
	return response
}

func listItemResponse(product Product, stored *entry) versionResponse {
	response := entryResponse(product, stored)
	response.Type = stored.schema.Type
	if product.MetadataBelongsToVersion {
		response.Metadata = nil
		response.RuleSet = nil
	}
	if product.ListHasNullReferences && response.References == nil {
		response.References = json.RawMessage("null")
	}
	return response
}

// withVersionProperty ignores JSON errors, because prepareSchema has checked that the metadata is absent or an object.
func withVersionProperty(raw json.RawMessage, version int) json.RawMessage {
	metadata := map[string]any{}
	_ = json.Unmarshal(raw, &metadata)
	properties, ok := metadata["properties"].(map[string]any)
	if !ok {
		properties = map[string]any{}
	}
	properties["confluent:version"] = strconv.Itoa(version)
	metadata["properties"] = properties
	encoded, _ := json.Marshal(metadata)
	return encoded
}
