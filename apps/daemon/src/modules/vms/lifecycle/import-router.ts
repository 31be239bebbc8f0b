// The tRPC and REST routes that import a VM. They are part of the router for VMs. `api/rest/import-content.ts` has
// the route for the upload.

import {
  ImportVmInputSchema,
  OptionalImportStatusSchema,
  PlanVmImportInputSchema,
  VmImportPlanSchema,
} from '@quorate/core/api/vm-import';
import { NamedVmSchema, VmChangeSchema, VmTaskSchema } from '@quorate/core/api/vms';
import { CompressedStartSchema, DecompressedStartSchema } from '@quorate/core/vms/vm-import-calls';
import { operatorProcedure, toMutationContext } from '../../../platform/rpc/procedures';
import { BY_NAME, CLUSTER_ROLE_BY_NAME } from '../../resources/admission/route-rules';

const rest = { method: 'POST', tag: 'vms' } as const;
/** The description of a source lists up to 200 notes. */
const withDescription = { ...rest, bodyLimitBytes: 512 * 1_024 } as const;

export const importProcedures = {
  planImport: operatorProcedure
    .meta({
      project: CLUSTER_ROLE_BY_NAME,
      rest: { ...withDescription, path: '/v1/vm-imports/plan', summary: 'Preview the import of a VM' },
    })
    .input(PlanVmImportInputSchema.strict())
    .output(VmImportPlanSchema)
    .query(({ ctx: { actor, closing, projects, services }, input, signal }) =>
      services.vms.planImport({ ...input, project: projects.current }, { actor, signal: signal ?? closing }),
    ),
  decompressImport: operatorProcedure
    .meta({
      project: 'cluster-only',
      rest: {
        ...rest,
        path: '/v1/vm-imports/decompress',
        bodyLimitBytes: 2 ** 20,
        summary: 'Decompress the start of a VMA file, which has the header for a preview',
      },
    })
    .input(CompressedStartSchema.strict())
    .output(DecompressedStartSchema)
    .query(({ ctx, input, signal }) => ctx.services.vms.decompressImport(input, signal ?? ctx.closing)),
  import: operatorProcedure
    .meta({
      project: CLUSTER_ROLE_BY_NAME,
      rest: {
        ...withDescription,
        path: '/v1/vm-imports',
        status: 202,
        summary: 'Start the import of a VM, whose content the client then uploads',
      },
    })
    .input(ImportVmInputSchema.strict())
    .output(VmTaskSchema)
    .mutation(({ ctx, input, signal }) =>
      ctx.services.vms.import({ ...input, project: ctx.projects.current }, toMutationContext(ctx, signal)),
    ),
  importStatus: operatorProcedure
    .meta({
      project: CLUSTER_ROLE_BY_NAME,
      rest: {
        ...rest,
        method: 'GET',
        path: '/v1/vm-imports/{name}',
        summary: 'Show which data the running import of a VM needs next, or null',
      },
    })
    .input(NamedVmSchema.strict())
    .output(OptionalImportStatusSchema)
    .query(({ ctx, input, signal }) => ctx.services.vms.importStatus(input.name, signal ?? ctx.closing)),
  confirmImport: operatorProcedure
    .meta({
      project: BY_NAME,
      rest: {
        ...rest,
        path: '/v1/vms/{name}/confirm-import',
        status: 202,
        summary: 'Confirm that the source of an imported VM is off, which allows the VM to start',
      },
    })
    .input(NamedVmSchema.strict())
    .output(VmChangeSchema)
    .mutation(({ ctx, input, signal }) => ctx.services.vms.confirmImport(input, toMutationContext(ctx, signal))),
};
