package testkit

// Pointers returns a pointer to a copy of each value.
func Pointers[T any](values []T) []*T {
	pointers := make([]*T, len(values))
	for i, value := range values {
		pointers[i] = &value
	}
	return pointers
}

// Values is the reverse of Pointers.
func Values[T any](pointers []*T) (values []T) {
	for _, pointer := range pointers {
		values = append(values, *pointer)
	}
	return values
}
