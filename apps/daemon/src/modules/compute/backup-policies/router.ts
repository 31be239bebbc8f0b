// The tRPC and REST routes for VM backup policies.

import {
  BackupCoverageInputSchema,
  BackupCoverageSchema,
  CreateVmBackupPolicyInputSchema,
  ListVmBackupPoliciesOutputSchema,
  NamedVmBackupPolicySchema,
  RunVmBackupPolicyOutputSchema,
  SavedVmBackupPolicySchema,
  UpdateVmBackupPolicyInputSchema,
  VmBackupPolicySchema,
} from '@quorate/core/api/vm-backup-policies';
import { t } from '../../../platform/rpc/init';
import { operatorProcedure, toMutationContext, viewerProcedure } from '../../../platform/rpc/procedures';
import { BY_NAME, BY_VM, FILTERED } from '../admission/route-rules';
import type { VmBackupPoliciesService } from './service';

declare module '../../../platform/rpc/services' {
  interface ApiServices {
    readonly vmBackupPolicies: VmBackupPoliciesService['api'];
  }
}

const POLICIES = { method: 'GET', path: '/v1/vm-backup-policies', status: 200, tag: 'vms' } as const;
const POLICY = { ...POLICIES, path: `${POLICIES.path}/{name}` } as const;

export const vmBackupPoliciesRouter = t.router({
  list: viewerProcedure
    .meta({ project: FILTERED, rest: { ...POLICIES, summary: 'List VM backup policies' } })
    .output(ListVmBackupPoliciesOutputSchema)
    .query(async ({ ctx, signal }) => {
      const { policies } = await ctx.services.vmBackupPolicies.list(signal ?? ctx.closing);
      return { policies: policies.filter(({ metadata }) => ctx.projects.includes(metadata.project)) };
    }),
  get: viewerProcedure
    .meta({
      project: BY_NAME,
      rest: { ...POLICY, summary: 'Get a VM backup policy with its VMs, next run and last result' },
    })
    .input(NamedVmBackupPolicySchema.strict())
    .output(VmBackupPolicySchema)
    .query(({ ctx, input, signal }) => ctx.services.vmBackupPolicies.get(input.name, signal ?? ctx.closing)),
  coverage: viewerProcedure
    .meta({
      project: BY_VM,
      rest: {
        ...POLICIES,
        path: '/v1/vm-backup-coverage',
        summary: 'List VMs with their latest backup and their policies',
      },
    })
    .input(BackupCoverageInputSchema.strict())
    .output(BackupCoverageSchema)
    .query(({ ctx, input, signal }) =>
      ctx.services.vmBackupPolicies.coverage({ ...input, projects: ctx.projects }, signal ?? ctx.closing),
    ),
  create: operatorProcedure
    .meta({
      project: BY_NAME,
      rest: {
        ...POLICIES,
        method: 'POST',
        status: 201,
        summary: 'Create a VM backup policy after checking its destination',
      },
    })
    .input(CreateVmBackupPolicyInputSchema.strict())
    .output(SavedVmBackupPolicySchema)
    .mutation(({ ctx, input, signal }) => ctx.services.vmBackupPolicies.create(input, toMutationContext(ctx, signal))),
  update: operatorProcedure
    .meta({
      project: BY_NAME,
      rest: { ...POLICY, method: 'PATCH', summary: 'Change, pause or resume a VM backup policy' },
    })
    .input(UpdateVmBackupPolicyInputSchema.strict())
    .output(SavedVmBackupPolicySchema)
    .mutation(({ ctx, input, signal }) => ctx.services.vmBackupPolicies.update(input, toMutationContext(ctx, signal))),
  run: operatorProcedure
    .meta({
      project: BY_NAME,
      rest: {
        ...POLICY,
        method: 'POST',
        path: `${POLICY.path}/run`,
        status: 202,
        summary: 'Back up the VMs of a policy now',
      },
    })
    .input(NamedVmBackupPolicySchema.strict())
    .output(RunVmBackupPolicyOutputSchema)
    .mutation(({ ctx, input, signal }) =>
      ctx.services.vmBackupPolicies.run(input.name, toMutationContext(ctx, signal)),
    ),
  delete: operatorProcedure
    .meta({
      project: BY_NAME,
      rest: { ...POLICY, method: 'DELETE', summary: 'Delete a VM backup policy and keep its backups' },
    })
    .input(NamedVmBackupPolicySchema.strict())
    .output(NamedVmBackupPolicySchema)
    .mutation(({ ctx, input, signal }) =>
      ctx.services.vmBackupPolicies.remove(input.name, toMutationContext(ctx, signal)),
    ),
});
