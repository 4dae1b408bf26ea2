package schemasync

import "context"

// equality decides whether two registries mean the same schema by an ID. One goroutine at a time may use it.
type equality struct {
	source, target *client
	// results has the results for texts that differ. earlier has those of the round before, so that a result is
	// forgotten when its texts are gone.
	results, earlier map[[2]string]bool
}

// nextRound forgets the results that the latest round has not used.
func (e *equality) nextRound() {
	e.earlier = e.results
	e.results = map[[2]string]bool{}
}

// sameText reports whether a version of the source and a version of the target have equivalent texts.
func (e *equality) sameText(ctx context.Context, original, copied *version) (same bool, err error) {
	if original.format() != copied.format() {
		return false, nil
	}
	if original.Text == copied.Text {
		return true, nil
	}

	texts := [2]string{original.Text, copied.Text}
	same, known := e.results[texts]
	if !known {
		same, known = e.earlier[texts]
	}
	if !known {
		same, err = e.decide(ctx, original, copied)
	}
	if err == nil {
		e.results[texts] = same
	}
	return same, err
}

// decide asks the registries about the differences that go beyond the layout. For example, Confluent Schema Registry rewrites
// {"type":"int"} to "int", and reorders the options of a Protobuf file. Either registry may be the one that has done that.
func (e *equality) decide(ctx context.Context, original, copied *version) (bool, error) {
	if original.normalText() == copied.normalText() {
		return true, nil
	}
	same, err := e.target.accepts(ctx, copied, original.Text)
	if same || err != nil {
		return same, err
	}
	return e.source.accepts(ctx, original, copied.Text)
}

// accepts reports whether a serializer with another text would get one of the registry's versions.
func (c *client) accepts(ctx context.Context, own *version, text string) (bool, error) {
	asked := own.schema
	asked.Text = text
	found, err := c.lookup(ctx, own.Subject, asked)
	if found == nil || err != nil {
		return false, err
	}
	return found.ID == own.ID || found.Text == own.Text, nil // a subject can have one schema under two IDs
}
