// Package apifuzz uses schemathesis (from PyPI) to generate requests from the OpenAPI description and send them to
// running processes. Valid requests must get the documented responses, invalid requests must be rejected, no response
// may be a 5xx, and no write may succeed without the token.
//
// The package contains only tests. CAUSEWAY_SCHEMATHESIS must be the path of the schemathesis program. `make
// api-fuzzer` installs the program, and `make test-long` sets the variable.
package apifuzz
