package provider

import (
	"context"
	"errors"
	"fmt"
	"net/http"

	"github.com/hashicorp/terraform-plugin-framework/diag"

	"terraform-provider-quorate/internal/api"
	"terraform-provider-quorate/internal/transport"
)

// A long poll must be shorter than the timeout of one attempt in the package transport.
const pollSeconds = 10

// operation is the API client for one operation on one resource.
type operation struct {
	*api.ClientWithResponses
	// name is the full name. Outside the project default, it contains the project.
	name        string
	diagnostics *diag.Diagnostics
	// isCreated is set when Quorate has accepted a create. The resource then enters the state if it still exists.
	isCreated bool
}

func (c *cluster) newOperation(project, name string, diagnostics *diag.Diagnostics) *operation {
	setProject := func(_ context.Context, request *http.Request) error {
		request.Header.Set("Quorate-Project", project)
		return nil
	}
	client := &api.Client{Server: "/", Client: c.client, RequestEditors: []api.RequestEditorFn{setProject}}
	return &operation{
		ClientWithResponses: &api.ClientWithResponses{ClientInterface: client},
		name:                name,
		diagnostics:         diagnostics,
	}
}

func (op *operation) warn(summary, format string, args ...any) {
	op.diagnostics.AddWarning(summary, fmt.Sprintf(format, args...))
}

func (op *operation) reportWarnings(warnings *[]api.Warning) {
	for _, warning := range deref(warnings) {
		op.diagnostics.AddWarning("Quorate reported "+warning.Code, warning.Message)
	}
}

func fromJobError(failure *api.JobError) error {
	return &transport.Error{Code: failure.Code, Message: failure.Message, Hint: deref(failure.Hint)}
}

// waitForJob returns when the job has finished. Any replica can answer each poll.
func (op *operation) waitForJob(ctx context.Context, id string) error {
	body := api.JobsWaitJSONRequestBody{Ids: []string{id}, Wait: new(float64(pollSeconds))}
	for {
		response, err := op.JobsWaitWithResponse(ctx, nil, body)
		if err != nil {
			return fmt.Errorf("%w\n\nThe job may still be running. Check it with \"quorate job show %s\".", err, id)
		}
		if rejected := response.JSON200.Rejected; len(rejected) > 0 {
			return fmt.Errorf("cannot read job %s: %s: %s", id, rejected[0].Error.Code, rejected[0].Error.Message)
		}
		if len(response.JSON200.Jobs) == 0 {
			continue
		}
		job := response.JSON200.Jobs[0]
		if job.Phase == "succeeded" {
			return nil
		}
		if failure := fromNullable(job.Error); failure != nil {
			return fmt.Errorf("job %s failed: %w", id, fromJobError(failure))
		}
		return fmt.Errorf("job %s finished in the phase %q", id, job.Phase)
	}
}

func (op *operation) waitForTask(ctx context.Context, task *api.VmTask) error {
	op.reportWarnings(task.Warnings)
	return op.waitForJob(ctx, task.JobId)
}

// waitForChange returns when the VM's node has applied a start, a stop or an edit.
func (op *operation) waitForChange(ctx context.Context, change *api.VmChange) error {
	op.reportWarnings(change.Warnings)
	if id := fromNullable(change.JobId); id != nil {
		return op.waitForJob(ctx, *id)
	}
	params := &api.VmsWaitParams{Generation: change.Generation, WaitMs: new(int64(pollSeconds * 1000))}
	status := "Quorate has accepted the change."
	for {
		response, err := op.VmsWaitWithResponse(ctx, op.name, params)
		if err != nil {
			return fmt.Errorf("%w\n\nLast status: %s", err, status)
		}
		progress := response.JSON200
		switch failure := fromNullable(progress.Error); {
		case progress.State == "applied":
			return nil
		case progress.State == "pending":
			status = progress.Message
		case failure != nil:
			return fromJobError(failure)
		default:
			return errors.New(progress.Message)
		}
	}
}
