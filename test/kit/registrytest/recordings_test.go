package registrytest_test

import (
	"encoding/json"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/test/kit/registrytest"
)

// recordings maps a file in testdata to its product. Each recording starts with an empty registry.
var recordings = map[string]registrytest.Product{
	"confluent-8.1.5.jsonl":          registrytest.Confluent,
	"confluent-8.1.5-subjects.jsonl": registrytest.Confluent,
	"axonops-2026-04.jsonl":          registrytest.AxonOps,
	"axonops-2026-04-subjects.jsonl": registrytest.AxonOps,
	"karapace-6.2.0.jsonl":           registrytest.Karapace,
}

// exchange is one line of a recording. A response that was not JSON is recorded as a string.
type exchange struct {
	Note     string
	Method   string
	Path     string
	Request  json.RawMessage
	Status   int
	Response any
}

func TestFakeReproducesRecordings(t *testing.T) {
	for file, product := range recordings {
		t.Run(file, func(t *testing.T) {
			content, err := os.ReadFile(filepath.Join("testdata", file))
			require.NoError(t, err)
			lines := strings.Split(strings.TrimSpace(string(content)), "\n")

			registry := registrytest.New(product)
			for i, line := range lines {
				var recorded exchange
				require.NoError(t, json.Unmarshal([]byte(line), &recorded))

				status, body := send(registry, recorded.Method, recorded.Path, string(recorded.Request))
				var response any
				if err := json.Unmarshal([]byte(body), &response); err != nil {
					response = body
				}

				removeIrreproducible(recorded.Response)
				removeIrreproducible(response)
				require.Equal(t, recorded.Status, status, "line %d: %s", i+1, recorded.Note)
				require.Equal(t, recorded.Response, response, "line %d: %s", i+1, recorded.Note)
			}
		})
	}
}

// removeIrreproducible removes what the fake cannot compute: schema GUIDs, timestamps, the wording of error messages,
// and the IDs of the server and its Kafka cluster.
func removeIrreproducible(value any) {
	switch value := value.(type) {
	case []any:
		for _, item := range value {
			removeIrreproducible(item)
		}
	case map[string]any:
		for key, item := range value {
			switch key {
			case "guid", "ts":
				delete(value, key)
			case "message", "kafka-cluster", "schema-registry-cluster":
				value[key] = ""
			default:
				removeIrreproducible(item)
			}
		}
	}
}

func send(registry *registrytest.Registry, method, path, body string) (status int, response string) {
	recorder := httptest.NewRecorder()
	registry.ServeHTTP(recorder, httptest.NewRequest(method, path, strings.NewReader(body)))
	return recorder.Code, recorder.Body.String()
}
