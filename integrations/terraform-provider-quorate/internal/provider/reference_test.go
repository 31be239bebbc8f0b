package provider

import (
	"fmt"
	"maps"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/hashicorp/terraform-plugin-framework/provider"
	"github.com/hashicorp/terraform-plugin-framework/resource"
	"github.com/hashicorp/terraform-plugin-framework/resource/schema"
)

const referenceFile = "../../../../docs/reference/opentofu.md"

const referenceIntroduction = `# OpenTofu provider reference

This page lists the attributes of the [OpenTofu and Terraform provider](../guides/opentofu.md). It is generated from the
provider's schemas. If you omit an **automatic** attribute, Quorate chooses the value for a new resource, and an existing
resource keeps its value.
`

const tableHeader = "| Attribute | Type | Use | Description |\n|---|---|---|---|\n"

func describeType(attribute schema.Attribute) (string, attributes) {
	switch nested := attribute.(type) {
	case schema.SingleNestedAttribute:
		return "object", nested.Attributes
	case schema.ListNestedAttribute:
		return "list of objects", nested.NestedObject.Attributes
	case schema.MapNestedAttribute:
		return "map of objects", nested.NestedObject.Attributes
	}
	return map[string]string{
		"StringAttribute": "string", "Int64Attribute": "number", "BoolAttribute": "bool",
		"ListAttribute": "list of strings", "MapAttribute": "map of strings",
	}[reflect.TypeOf(attribute).Name()], nil
}

func renderRows[A schema.Attribute](prefix string, fields map[string]A) (rows string) {
	uses := map[source]string{required: "required", optional: "optional", automatic: "automatic", readOnly: "read-only"}
	for _, name := range slices.Sorted(maps.Keys(fields)) {
		field := fields[name]
		use := uses[source{field.IsRequired(), field.IsOptional(), field.IsComputed()}]
		if strings.Contains(field.GetDescription(), "Default:") {
			use = "optional"
		}
		if field.IsSensitive() {
			use += ", sensitive"
		}
		typeName, children := describeType(field)
		rows += fmt.Sprintf("| `%s` | %s | %s | %s |\n", prefix+name, typeName, use, field.GetDescription())
		rows += renderRows(prefix+name+".", children)
	}
	return rows
}

func TestReferenceIsCurrent(t *testing.T) {
	var settings provider.SchemaResponse
	New().Schema(t.Context(), provider.SchemaRequest{}, &settings)
	common := metadataAttributes(resourceNames)
	page := referenceIntroduction + "\n## Provider\n\n" + tableHeader + renderRows("", settings.Schema.Attributes) +
		"\n## All resources\n\n" + tableHeader + renderRows("", common)
	for _, create := range New().Resources(t.Context()) {
		var metadata resource.MetadataResponse
		var response resource.SchemaResponse
		create().Metadata(t.Context(), resource.MetadataRequest{}, &metadata)
		create().Schema(t.Context(), resource.SchemaRequest{}, &response)
		for name := range common {
			delete(response.Schema.Attributes, name)
		}
		page += fmt.Sprintf("\n## `%s`\n\n%s\n\n", metadata.TypeName, response.Schema.Description)
		page += tableHeader + renderRows("", response.Schema.Attributes)
	}
	if os.Getenv("UPDATE_DOCS") == "1" {
		if err := os.WriteFile(referenceFile, []byte(page), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if current, _ := os.ReadFile(referenceFile); string(current) != page {
		t.Error(`docs/reference/opentofu.md is outdated: run "UPDATE_DOCS=1 go test -count=1 ./..."`)
	}
}
