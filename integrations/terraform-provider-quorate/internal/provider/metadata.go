package provider

import (
	"context"
	"fmt"
	"maps"
	"time"

	"github.com/hashicorp/terraform-plugin-framework-validators/mapvalidator"
	"github.com/hashicorp/terraform-plugin-framework/resource/schema"
	"github.com/hashicorp/terraform-plugin-framework/resource/schema/mapdefault"
	"github.com/hashicorp/terraform-plugin-framework/schema/validator"
	"github.com/hashicorp/terraform-plugin-framework/types"

	"terraform-provider-quorate/internal/api"
)

const defaultTimeout = 30 * time.Minute

// Metadata holds the attributes that every resource has. Each model embeds it.
type Metadata struct {
	ID          *string           `tfsdk:"id"`
	Name        *string           `tfsdk:"name"`
	Project     *string           `tfsdk:"project"`
	Labels      map[string]string `tfsdk:"labels"`
	Description *string           `tfsdk:"description"`
	Timeouts    *timeoutsModel    `tfsdk:"timeouts"`
}

type timeoutsModel struct {
	Create *string `tfsdk:"create"`
	Update *string `tfsdk:"update"`
	Delete *string `tfsdk:"delete"`
}

func metadataAttributes(names naming) attributes {
	isLocalName := matches("^[a-z0-9][^A-Z/ "+string(names)+"]*$", `must be a lowercase name without a project`)
	return attributes{
		"id":          readOnly.string("Full name, which is unique in the cluster."),
		"name":        required.string("Name within the project.", isLocalName),
		"project":     automatic.string("Project. A new resource gets the provider's project if this is omitted."),
		"description": withDefault("", optional.string("Description.")),
		"labels": schema.MapAttribute{
			Description: "All labels of the resource. Default: `{}`.",
			ElementType: types.StringType, Optional: true, Computed: true,
			Default:    mapdefault.StaticValue(types.MapValueMust(types.StringType, nil)),
			Validators: []validator.Map{mapvalidator.NoNullValues()},
		},
		"timeouts": optional.object("Time limits, which include retries and jobs.", attributes{
			"create": optional.string("Limit for creating the resource. Default: `30m`.", isDuration),
			"update": optional.string("Limit for updating the resource. Default: `30m`.", isDuration),
			"delete": optional.string("Limit for deleting the resource. Default: `30m`.", isDuration),
		}),
	}
}

func (m Metadata) metadata() Metadata { return m }

// refreshed returns a copy with the values that Quorate reports.
func (m Metadata) refreshed(reported api.ProjectScopedMetadata) Metadata {
	m.ID = &reported.FullName
	m.Labels = reported.Labels
	m.Description = &reported.Description
	return m
}

func (m Metadata) toRequest(fullName string) api.ProjectScopedMetadataRequest {
	return api.ProjectScopedMetadataRequest{Name: fullName, Labels: &m.Labels, Description: m.Description}
}

func (m Metadata) toUpdate() *api.MetadataUpdate {
	return &api.MetadataUpdate{Labels: &m.Labels, Description: m.Description}
}

// setMetadata sends the labels and the description that have changed, if any. send is the operation of one kind.
func setMetadata[Params, Response any](
	ctx context.Context, name string, prior, planned Metadata,
	send func(context.Context, string, *Params, api.MetadataPatch, ...api.RequestEditorFn) (Response, error),
) (err error) {
	patch := api.MetadataPatch{Description: ifChanged(new(deref(prior.Description)), planned.Description)}
	if !maps.Equal(prior.Labels, planned.Labels) {
		labels := map[string]*string{}
		for key := range prior.Labels {
			labels[key] = nil
		}
		for key, value := range planned.Labels {
			labels[key] = &value
		}
		patch.Labels = &labels
	}
	if !isZero(patch) {
		_, err = send(ctx, name, nil, patch)
	}
	return err
}

func withTimeout(ctx context.Context, configured *string) (context.Context, context.CancelFunc) {
	timeout := durationOr(configured, defaultTimeout)
	cause := fmt.Errorf(`the operation did not finish within %s (see the attribute "timeouts")`, timeout)
	return context.WithTimeoutCause(ctx, timeout, cause)
}
