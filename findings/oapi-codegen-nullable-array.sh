#!/usr/bin/env bash
# oapi-codegen 2.9.0 (Go) generates a single object for a nullable array of inline objects.
#
# Expected: In OpenAPI 3.1, `anyOf: [ARRAY, {type: "null"}]` and `type: [array, "null"]` describe the same values, so
#           both fields are slices. zod writes the first form.
# Observed: With the option nullable-type, the first form loses its slice. The code compiles, but cannot decode an
#           array. A reference to a named schema for the items avoids the problem.
# Output:
#> AnyOf nullable.Nullable[struct {
#> Named nullable.Nullable[[]Item]
#> TypeList nullable.Nullable[[]struct {
set -euo pipefail
self=$(realpath "$0") dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT
cd "$dir"

cat > api.yaml <<'YAML'
openapi: 3.1.0
info: {title: Example, version: "1"}
paths: {}
components:
  schemas:
    Item: {type: object, properties: {name: {type: string}}}
    Example:
      type: object
      required: [anyOf, named, typeList]
      properties:
        anyOf: {anyOf: [{type: array, items: {type: object, properties: {name: {type: string}}}}, {type: "null"}]}
        named: {anyOf: [{type: array, items: {$ref: "#/components/schemas/Item"}}, {type: "null"}]}
        typeList: {type: [array, "null"], items: {type: object, properties: {name: {type: string}}}}
YAML
echo '{package: api, generate: {models: true}, output-options: {nullable-type: true, skip-prune: true}}' > config.yaml
go run github.com/oapi-codegen/oapi-codegen/v2/cmd/oapi-codegen@v2.9.0 -config config.yaml api.yaml > api.go
grep 'nullable\.Nullable' api.go | sed -E 's/ *`.*//; s/^\s+//; s/\s+/ /g' | tee seen
diff <(sed -n 's/^#> //p' "$self") seen
