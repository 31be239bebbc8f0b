package provider

import (
	"cmp"
	"fmt"
	"reflect"
	"slices"
	"time"

	"github.com/oapi-codegen/nullable"
)

// Models use nil for null. The functions in this file convert between models and the types of the API.

const mib = 1 << 20

func deref[T any](pointer *T) (value T) {
	if pointer != nil {
		return *pointer
	}
	return value
}

func fromNullable[T any](field nullable.Nullable[T]) *T {
	if value, err := field.Get(); err == nil {
		return &value
	}
	return nil
}

func toNullable[T any](pointer *T) nullable.Nullable[T] {
	if pointer == nil {
		return nullable.NewNullNullable[T]()
	}
	return nullable.NewNullableWithValue(*pointer)
}

func omitNil[T any](list []T) *[]T {
	if list == nil {
		return nil
	}
	return &list
}

// omitEmpty returns nil for a zero or an empty text, which a configuration uses to remove a value.
func omitEmpty[T comparable](pointer *T) *T {
	if deref(pointer) == *new(T) {
		return nil
	}
	return pointer
}

func orEmpty[T any](list []T) []T { return append([]T{}, list...) }

// ifChanged returns the planned value if it is known and differs from the prior value. Otherwise it returns nil.
func ifChanged[T any](prior, planned *T) *T {
	if reflect.DeepEqual(prior, planned) {
		return nil
	}
	return planned
}

// nullableIfChanged is like ifChanged, but returns an explicit null for a value that was removed.
func nullableIfChanged[T any](prior, planned *T) nullable.Nullable[T] {
	if reflect.DeepEqual(prior, planned) {
		return nil
	}
	return toNullable(planned)
}

func isZero(request any) bool { return reflect.ValueOf(request).IsZero() }

func toBytes(mebibytes *int64) *int64 {
	if mebibytes == nil {
		return nil
	}
	return new(*mebibytes * mib)
}

// toSize formats an amount as the size in a spec, such as "512MiB".
func toSize(amount *int64, unit string) *string {
	if amount == nil {
		return nil
	}
	return new(fmt.Sprintf("%d%s", *amount, unit))
}

// parseMiB converts a size that Quorate reports, which is an integer with a unit. The result is rounded down.
func parseMiB(size string) (int64, error) {
	var amount int64
	var unit string
	_, err := fmt.Sscanf(size, "%d%s", &amount, &unit)
	power := slices.Index([]string{"B", "KiB", "MiB", "GiB", "TiB"}, unit)
	if err != nil || power < 0 {
		return 0, fmt.Errorf("the size %q in Quorate's response is not valid", size)
	}
	return (amount << (10 * power)) / mib, nil
}

// durationOr parses a duration that isDuration has validated, or returns the fallback for nil.
func durationOr(text *string, fallback time.Duration) time.Duration {
	duration, _ := time.ParseDuration(deref(text))
	return cmp.Or(duration, fallback)
}
