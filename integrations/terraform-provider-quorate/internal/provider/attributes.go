package provider

import (
	"fmt"
	"regexp"
	"strings"

	"github.com/hashicorp/terraform-plugin-framework-validators/int64validator"
	"github.com/hashicorp/terraform-plugin-framework-validators/listvalidator"
	"github.com/hashicorp/terraform-plugin-framework-validators/stringvalidator"
	"github.com/hashicorp/terraform-plugin-framework/resource/schema"
	"github.com/hashicorp/terraform-plugin-framework/resource/schema/booldefault"
	"github.com/hashicorp/terraform-plugin-framework/resource/schema/listdefault"
	"github.com/hashicorp/terraform-plugin-framework/resource/schema/stringdefault"
	"github.com/hashicorp/terraform-plugin-framework/schema/validator"
	"github.com/hashicorp/terraform-plugin-framework/types"
)

type attributes = map[string]schema.Attribute

// source says who provides the value of an attribute.
type source struct{ required, optional, computed bool }

var (
	required = source{required: true}
	// The value is null if the configuration omits it.
	optional = source{optional: true}
	// If the configuration omits the value, Quorate chooses it for a new resource, and an existing resource keeps it.
	automatic = source{optional: true, computed: true}
	readOnly  = source{computed: true}
)

var isDuration = matches(`^([1-9]\d{0,4}[hms])+$`, "must be a duration such as 90s, 10m or 1h30m")

func matches(pattern, message string) validator.String {
	return stringvalidator.RegexMatches(regexp.MustCompile(pattern), message)
}

func (s source) string(description string, validators ...validator.String) schema.StringAttribute {
	return schema.StringAttribute{
		Description: description, Validators: validators,
		Required: s.required, Optional: s.optional, Computed: s.computed,
	}
}

func (s source) enum(description string, values ...string) schema.StringAttribute {
	return s.string(description+" Values: `"+strings.Join(values, "`, `")+"`.", stringvalidator.OneOf(values...))
}

func (s source) secret(description string, validators ...validator.String) schema.StringAttribute {
	attribute := s.string(description, validators...)
	attribute.Sensitive = true
	return attribute
}

func (s source) int(description string) schema.Int64Attribute {
	return schema.Int64Attribute{
		Description: description,
		// The upper limit prevents an overflow when a size is converted from MiB to bytes.
		Validators: []validator.Int64{int64validator.Between(0, 1<<42)},
		Required:   s.required, Optional: s.optional, Computed: s.computed,
	}
}

func (s source) bool(description string) schema.BoolAttribute {
	return schema.BoolAttribute{Description: description, Required: s.required, Optional: s.optional, Computed: s.computed}
}

func (s source) strings(description string) schema.ListAttribute {
	return schema.ListAttribute{
		Description: description, ElementType: types.StringType,
		Validators: []validator.List{listvalidator.NoNullValues()},
		Required:   s.required, Optional: s.optional, Computed: s.computed,
	}
}

func (s source) object(description string, fields attributes) schema.SingleNestedAttribute {
	return schema.SingleNestedAttribute{
		Description: description, Attributes: fields,
		Required: s.required, Optional: s.optional, Computed: s.computed,
	}
}

func (s source) objects(description string, fields attributes) schema.ListNestedAttribute {
	return schema.ListNestedAttribute{
		Description: description, NestedObject: schema.NestedAttributeObject{Attributes: fields},
		Validators: []validator.List{listvalidator.NoNullValues()},
		Required:   s.required, Optional: s.optional, Computed: s.computed,
	}
}

func withDefault(value string, attribute schema.StringAttribute) schema.StringAttribute {
	attribute.Computed = true
	attribute.Default = stringdefault.StaticString(value)
	attribute.Description += fmt.Sprintf(" Default: `%q`.", value)
	return attribute
}

func boolWithDefault(value bool, description string) schema.BoolAttribute {
	attribute := automatic.bool(fmt.Sprintf("%s Default: `%t`.", description, value))
	attribute.Default = booldefault.StaticBool(value)
	return attribute
}

func stringsOrEmpty(description string) schema.ListAttribute {
	attribute := automatic.strings(description + " Default: `[]`.")
	attribute.Default = listdefault.StaticValue(types.ListValueMust(types.StringType, nil))
	return attribute
}

func objectsOrEmpty(description string, fields attributes) schema.ListNestedAttribute {
	attribute := automatic.objects(description+" Default: `[]`.", fields)
	attribute.Default = listdefault.StaticValue(types.ListValueMust(attribute.NestedObject.Type(), nil))
	return attribute
}
