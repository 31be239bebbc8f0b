// The tRPC and REST routes of the action Protect.

import { TaskSchema } from '@quorate/core/api/tasks';
import {
  type PlanProtectionInput,
  PlanProtectionInputSchema,
  ProtectInputSchema,
  ProtectionPlanSchema,
} from '@quorate/core/api/vm-protection';
import { AppError } from '@quorate/core/errors/app-error';
import { parseFullName, toFullName } from '@quorate/core/resources/names';
import type { Actor } from '../../../platform/rpc/actor';
import { t } from '../../../platform/rpc/init';
import { operatorProcedure, toMutationContext } from '../../../platform/rpc/procedures';
import { checkProjectRole } from '../../../platform/rpc/project-access';
import type { ProjectScope } from '../../../platform/rpc/project-scope';
import { FILTERED } from '../../resources/admission/route-rules';
import type { ProtectionService } from './service';

declare module '../../../platform/rpc/services' {
  interface ApiServices {
    readonly vmProtection: ProtectionService;
  }
}

const PATH = '/v1/vm-protection';

/** Converts the names to full names. Throws `FORBIDDEN` unless the caller may change each of these VMs. */
const resolveNames = <Input extends PlanProtectionInput>(
  input: Input,
  { actor, projects }: { readonly actor: Actor; readonly projects: ProjectScope },
) => {
  const names = input.names && [...new Set(input.names.map((name) => toFullName(name, projects.current)))];
  for (const name of names ?? []) {
    const error = checkProjectRole(actor, { access: 'operator', project: FILTERED }, parseFullName(name).project);
    if (error !== null) throw error;
  }
  return { ...input, names, projects };
};

export const protectionRouter = t.router({
  // A mutation, because the names may not fit into a URL.
  planProtection: operatorProcedure
    .meta({
      project: FILTERED,
      record: 'never',
      rest: {
        method: 'POST',
        path: `${PATH}/plan`,
        status: 200,
        tag: 'vms',
        summary: 'Preview how VMs get shared storage, high availability and backups',
      },
    })
    .input(PlanProtectionInputSchema)
    .output(ProtectionPlanSchema)
    .mutation(({ ctx, input, signal }) =>
      ctx.services.vmProtection.plan(resolveNames(input, ctx), signal ?? ctx.closing),
    ),
  protect: operatorProcedure
    .meta({
      project: FILTERED,
      rest: {
        method: 'POST',
        path: PATH,
        status: 202,
        tag: 'vms',
        summary: 'Move VMs to a shared pool, and give them high availability and backups',
      },
    })
    .input(ProtectInputSchema)
    .output(TaskSchema)
    .mutation(({ ctx, input, signal }) => {
      if (input.bytesPerSecond !== undefined && ctx.projects.isRestricted)
        throw new AppError('FORBIDDEN', {
          message: 'a bandwidth limit requires the operator role, because other projects wait for a slow migration',
          hint: 'Protect the VMs without a bandwidth limit.',
        });
      return ctx.services.vmProtection.start(resolveNames(input, ctx), toMutationContext(ctx, signal));
    }),
});
