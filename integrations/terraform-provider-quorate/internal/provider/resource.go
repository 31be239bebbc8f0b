package provider

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"strings"

	"github.com/hashicorp/terraform-plugin-framework/diag"
	"github.com/hashicorp/terraform-plugin-framework/path"
	"github.com/hashicorp/terraform-plugin-framework/resource"
	"github.com/hashicorp/terraform-plugin-framework/tfsdk"
	"github.com/hashicorp/terraform-plugin-go/tftypes"

	"terraform-provider-quorate/internal/transport"
)

type model interface{ metadata() Metadata }

// managed implements the lifecycle that all resources share. M is the model, in which nil is a null or unknown value.
type managed[M model] struct {
	typeName, noun, description string
	names                       naming
	attributes                  attributes
	// immutable lists the attributes whose change replaces the resource, in addition to the name and the project.
	immutable []string

	create func(ctx context.Context, op *operation, planned M) error
	// read returns the current state. It copies the values that Quorate does not report from prior.
	read   func(ctx context.Context, op *operation, prior M) (M, error)
	update func(ctx context.Context, op *operation, prior, planned M) error
	delete func(ctx context.Context, op *operation) error

	// retain is optional. It returns prior without the computed values that an update may change.
	retain func(prior, planned M) M
	// check is optional. It rejects a planned change, warns about the change, or requires a replacement.
	check func(ctx context.Context, op *operation, change *change[M]) error

	cluster *cluster
}

func (r *managed[M]) Metadata(_ context.Context, _ resource.MetadataRequest, resp *resource.MetadataResponse) {
	resp.TypeName = r.typeName
}

func (r *managed[M]) Schema(_ context.Context, _ resource.SchemaRequest, resp *resource.SchemaResponse) {
	resp.Schema.Attributes = metadataAttributes(r.names)
	maps.Copy(resp.Schema.Attributes, r.attributes)
	resp.Schema.Description = fmt.Sprintf("%s Changing one of these attributes replaces the %s: `%s`.",
		r.description, r.noun, strings.Join(r.allImmutable(), "`, `"))
}

func (r *managed[M]) allImmutable() []string {
	return append([]string{"name", "project"}, r.immutable...)
}

func (r *managed[M]) Configure(_ context.Context, req resource.ConfigureRequest, _ *resource.ConfigureResponse) {
	r.cluster, _ = req.ProviderData.(*cluster)
}

func (r *managed[M]) newOperation(subject M, diagnostics *diag.Diagnostics) *operation {
	project := deref(subject.metadata().Project)
	return r.cluster.newOperation(project, r.names.fullName(deref(subject.metadata().Name), project), diagnostics)
}

func (r *managed[M]) report(op *operation, verb string, err error) {
	if err != nil {
		op.diagnostics.AddError(fmt.Sprintf("Cannot %s %s %s", verb, r.noun, op.name), err.Error())
	}
}

func (r *managed[M]) Create(ctx context.Context, req resource.CreateRequest, resp *resource.CreateResponse) {
	planned := decode[M](ctx, tfsdk.State(req.Plan), &resp.Diagnostics)
	if resp.Diagnostics.HasError() {
		return
	}
	op := r.newOperation(*planned, &resp.Diagnostics)
	limited, cancel := withTimeout(ctx, deref((*planned).metadata().Timeouts).Create)
	defer cancel()
	err := r.create(limited, op, *planned)
	if err != nil && op.isCreated {
		// Quorate undoes a create that fails before its commit point. With create_before_destroy, OpenTofu returns to the
		// old resource only if the new resource is not in the state.
		_, readErr := r.read(ctx, op, *planned)
		op.isCreated = !transport.HasCode(readErr, "NOT_FOUND")
	}
	if err == nil || op.isCreated {
		resp.Diagnostics.Append(resp.State.Set(ctx, planned)...)
	}
	if err == nil {
		err = r.storeResult(ctx, op, req.Plan, &resp.State)
	}
	r.report(op, "create", err)
}

func (r *managed[M]) Read(ctx context.Context, req resource.ReadRequest, resp *resource.ReadResponse) {
	prior := decode[M](ctx, req.State, &resp.Diagnostics)
	if resp.Diagnostics.HasError() {
		return
	}
	op := r.newOperation(*prior, &resp.Diagnostics)
	switch current, err := r.read(ctx, op, *prior); {
	case transport.HasCode(err, "NOT_FOUND"):
		resp.State.RemoveResource(ctx)
	case err != nil:
		r.report(op, "read", err)
	default:
		resp.Diagnostics.Append(resp.State.Set(ctx, current)...)
	}
}

// Update keeps the prior state if a step fails. The next refresh shows which steps were applied.
func (r *managed[M]) Update(ctx context.Context, req resource.UpdateRequest, resp *resource.UpdateResponse) {
	prior := decode[M](ctx, req.State, &resp.Diagnostics)
	planned := decode[M](ctx, tfsdk.State(req.Plan), &resp.Diagnostics)
	if resp.Diagnostics.HasError() {
		return
	}
	op := r.newOperation(*prior, &resp.Diagnostics)
	limited, cancel := withTimeout(ctx, deref((*planned).metadata().Timeouts).Update)
	defer cancel()
	err := r.update(limited, op, *prior, *planned)
	if err == nil {
		err = r.storeResult(ctx, op, req.Plan, &resp.State)
	}
	r.report(op, "update", err)
}

// storeResult stores the plan as the new state, and reads its unknown values from Quorate. Known values are kept,
// because OpenTofu rejects a result that differs from the plan. The next refresh reports a difference as drift.
func (r *managed[M]) storeResult(ctx context.Context, op *operation, plan tfsdk.Plan, state *tfsdk.State) error {
	current, err := r.read(ctx, op, *decode[M](ctx, tfsdk.State(plan), op.diagnostics))
	if err != nil {
		return err
	}
	op.diagnostics.Append(state.Set(ctx, current)...)
	state.Raw = replaceUnknown(plan.Raw, func(at *tftypes.AttributePath, unknown tftypes.Value) tftypes.Value {
		if value, ok := valueAt(state.Raw, at); ok {
			return value
		}
		return tftypes.NewValue(unknown.Type(), nil)
	})
	return nil
}

func (r *managed[M]) Delete(ctx context.Context, req resource.DeleteRequest, resp *resource.DeleteResponse) {
	prior := decode[M](ctx, req.State, &resp.Diagnostics)
	if resp.Diagnostics.HasError() {
		return
	}
	op := r.newOperation(*prior, &resp.Diagnostics)
	limited, cancel := withTimeout(ctx, deref((*prior).metadata().Timeouts).Delete)
	defer cancel()
	err := r.delete(limited, op)
	if transport.HasCode(err, "NOT_FOUND") {
		// The error can also refer to another resource, such as a node.
		if _, readErr := r.read(ctx, op, *prior); transport.HasCode(readErr, "NOT_FOUND") {
			return
		}
	}
	r.report(op, "delete", err)
}

// ImportState accepts a full name, or a local name in the provider's project.
func (r *managed[M]) ImportState(ctx context.Context, req resource.ImportStateRequest, resp *resource.ImportStateResponse) {
	name, project := r.names.split(req.ID)
	resp.Diagnostics.Append(resp.State.SetAttribute(ctx, path.Root("name"), name)...)
	resp.Diagnostics.Append(resp.State.SetAttribute(ctx, path.Root("project"), cmp.Or(project, r.cluster.project))...)
}
