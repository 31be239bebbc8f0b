// The tRPC and REST routes that import a VM from an OVA file. They are part of the router for VMs.

import { scopeAllows } from '@quorate/core/access/role';
import { ImportVmInputSchema, PlanVmImportInputSchema, VmImportPlanSchema } from '@quorate/core/api/vm-import';
import { VmTaskSchema } from '@quorate/core/api/vms';
import { AppError } from '@quorate/core/errors/app-error';
import { operatorProcedure, toMutationContext } from '../../../../platform/rpc/procedures';
import { CLUSTER_ROLE_BY_NAME } from '../../admission/route-rules';

type Caller = { readonly name: string; readonly scopes: Parameters<typeof scopeAllows>[0] };

const rest = { method: 'POST', tag: 'vms' } as const;

/** An import reads a file and can delete it, so the token also needs the files scope. */
const requireFilesScope = ({ name, scopes }: Caller): void => {
  if (!scopeAllows(scopes, 'files'))
    throw new AppError('FORBIDDEN', {
      message: `the API token ${name} does not have the files scope`,
      data: { neededScope: 'files' },
    });
};

export const importProcedures = {
  planImport: operatorProcedure
    .meta({
      project: CLUSTER_ROLE_BY_NAME,
      rest: { ...rest, path: '/v1/vm-imports/plan', status: 200, summary: 'Preview the import of an OVA file' },
    })
    .input(PlanVmImportInputSchema.strict())
    .output(VmImportPlanSchema)
    .query(({ ctx: { actor, closing, projects, services }, input, signal }) => {
      if (input.file !== undefined) requireFilesScope(actor);
      return services.vms.planImport({ ...input, project: projects.current }, { actor, signal: signal ?? closing });
    }),
  import: operatorProcedure
    .meta({
      project: CLUSTER_ROLE_BY_NAME,
      rest: { ...rest, path: '/v1/vm-imports', status: 202, summary: 'Create a VM from an uploaded OVA file' },
    })
    .input(ImportVmInputSchema.strict())
    .output(VmTaskSchema)
    .mutation(({ ctx, input, signal }) => {
      requireFilesScope(ctx.actor);
      return ctx.services.vms.import({ ...input, project: ctx.projects.current }, toMutationContext(ctx, signal));
    }),
};
