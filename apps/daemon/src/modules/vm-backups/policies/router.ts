// The tRPC and REST routes for VM backup policies.

import {
  BackupCoverageInputSchema,
  BackupCoverageSchema,
  RunVmBackupPolicyOutputSchema,
  vmBackupPolicyKind,
} from '@quorate/core/api/vm-backup-policies';
import { t } from '../../../platform/rpc/init';
import { operatorProcedure, toMutationContext, viewerProcedure } from '../../../platform/rpc/procedures';
import { BY_NAME, BY_VM } from '../../resources/admission/route-rules';
import { createResourceRoutes } from '../../resources/api/routes';
import type { VmBackupPoliciesService } from './service';

declare module '../../../platform/rpc/services' {
  interface ApiServices {
    readonly vmBackupPolicies: VmBackupPoliciesService['api'];
  }
}

export const vmBackupPoliciesRouter = t.router({
  ...createResourceRoutes(vmBackupPolicyKind, { tag: 'vms' }),

  coverage: viewerProcedure
    .meta({
      project: BY_VM,
      rest: {
        method: 'GET',
        path: '/v1/vm-backup-coverage',
        tag: 'vms',
        summary: 'List VMs with their latest backup and their policies',
      },
    })
    .input(BackupCoverageInputSchema.strict())
    .output(BackupCoverageSchema)
    .query(({ ctx, input, signal }) =>
      ctx.services.vmBackupPolicies.coverage({ ...input, projects: ctx.projects }, signal ?? ctx.closing),
    ),

  run: operatorProcedure
    .meta({
      project: BY_NAME,
      rest: {
        method: 'POST',
        path: '/v1/vm-backup-policies/{name}/run',
        status: 202,
        tag: 'vms',
        summary: 'Back up the VMs of a policy now',
      },
    })
    .input(vmBackupPolicyKind.namedSchema)
    .output(RunVmBackupPolicyOutputSchema)
    .mutation(({ ctx, input, signal }) =>
      ctx.services.vmBackupPolicies.run(input.name, toMutationContext(ctx, signal)),
    ),
});
