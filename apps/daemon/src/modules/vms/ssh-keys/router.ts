// The tRPC and REST routes for the caller's saved SSH keys.

import {
  CreateSshKeyInputSchema,
  ListSshKeysOutputSchema,
  NamedSshKeySchema,
  SshKeySchema,
} from '@quorate/core/api/cloud-init';
import { t } from '../../../platform/rpc/init';
import { operatorProcedure, toMutationContext, viewerProcedure } from '../../../platform/rpc/procedures';
import { IN_ANY_PROJECT } from '../../resources/admission/route-rules';
import type { SshKeysService } from './service';

declare module '../../../platform/rpc/services' {
  interface ApiServices {
    readonly sshKeys: Pick<SshKeysService, 'create' | 'list' | 'remove'>;
  }
}

const rest = { tag: 'SSH keys', path: '/v1/ssh-keys' } as const;

export const sshKeysRouter = t.router({
  list: viewerProcedure
    .meta({ project: IN_ANY_PROJECT, rest: { ...rest, method: 'GET', summary: 'List your saved SSH keys' } })
    .output(ListSshKeysOutputSchema)
    .query(async ({ ctx, signal }) => ({ keys: await ctx.services.sshKeys.list(ctx.actor, signal ?? ctx.closing) })),

  create: operatorProcedure
    .meta({
      project: IN_ANY_PROJECT,
      rest: { ...rest, method: 'POST', status: 201, summary: 'Save an SSH public key for your new VMs' },
    })
    .input(CreateSshKeyInputSchema.strict())
    .output(SshKeySchema)
    .mutation(({ ctx, input, signal }) => ctx.services.sshKeys.create(input, toMutationContext(ctx, signal))),

  delete: operatorProcedure
    .meta({
      project: IN_ANY_PROJECT,
      rest: { ...rest, method: 'DELETE', path: '/v1/ssh-keys/{name}', summary: 'Delete a saved SSH key' },
    })
    .input(NamedSshKeySchema.strict())
    .output(NamedSshKeySchema)
    .mutation(({ ctx, input, signal }) => ctx.services.sshKeys.remove(input, toMutationContext(ctx, signal))),
});
