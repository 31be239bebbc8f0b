// The tRPC and REST routes for unmanaged VMs. They are part of the router for VMs.

import {
  AdoptVmInputSchema,
  DiscardVmInputSchema,
  DiscardVmOutputSchema,
  ListUnmanagedVmsOutputSchema,
} from '@quorate/core/api/unmanaged-vms';
import { VmChangeSchema } from '@quorate/core/api/vms';
import { adminProcedure, toMutationContext } from '../../../platform/rpc/procedures';

const VM_PATH = '/v1/nodes/{node}/unmanaged-vms/{id}';

export const unmanagedProcedures = {
  listUnmanaged: adminProcedure
    .meta({
      project: 'cluster-only',
      rest: {
        method: 'GET',
        path: '/v1/unmanaged-vms',
        tag: 'vms',
        summary: 'List the VMs that nodes have but the cluster has not adopted',
      },
    })
    .output(ListUnmanagedVmsOutputSchema)
    .query(({ ctx, signal }) => ctx.services.vms.listUnmanaged(signal ?? ctx.closing)),
  adoptUnmanaged: adminProcedure
    .meta({
      project: 'cluster-only',
      rest: {
        method: 'POST',
        path: `${VM_PATH}/adopt`,
        status: 202,
        tag: 'vms',
        summary: 'Adopt an unmanaged VM into a project',
      },
    })
    .input(AdoptVmInputSchema.strict())
    .output(VmChangeSchema)
    .mutation(({ ctx, input, signal }) => ctx.services.vms.adoptUnmanaged(input, toMutationContext(ctx, signal))),
  discardUnmanaged: adminProcedure
    .meta({
      project: 'cluster-only',
      rest: {
        method: 'DELETE',
        path: VM_PATH,
        tag: 'vms',
        summary: 'Power off an unmanaged VM and remove it from its node, without deleting its volumes',
      },
    })
    .input(DiscardVmInputSchema.strict())
    .output(DiscardVmOutputSchema)
    .mutation(({ ctx, input, signal }) => ctx.services.vms.discardUnmanaged(input, toMutationContext(ctx, signal))),
};
