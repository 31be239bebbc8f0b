/** The procedures with which a new replica joins a cluster or recovers a site. The setup secret authorizes them. */
import {
  SetupJoinInputSchema,
  SetupJoinOutputSchema,
  SetupRecoverInputSchema,
  SetupSecretInputSchema,
  SetupStatusSchema,
} from '@quorate/core/api/setup';
import { t } from '../../../platform/rpc/init';
import { publicProcedure } from '../../../platform/rpc/procedures';
import type { SetupService } from './service';

declare module '../../../platform/rpc/services' {
  interface ApiServices {
    readonly setup: Pick<SetupService, 'join' | 'recover' | 'status'>;
  }
}

const join = publicProcedure
  .meta({
    rest: {
      method: 'POST',
      path: '/v1/setup/join',
      status: 202,
      summary: 'Join a new host to a cluster as a replica or a node, using the setup secret',
      tag: 'session',
    },
  })
  .input(SetupJoinInputSchema.strict())
  .output(SetupJoinOutputSchema)
  .mutation(({ ctx, input, signal }) =>
    ctx.services.setup.join(input, { from: ctx.from, signal: signal ?? ctx.closing }),
  );

const recover = publicProcedure
  .meta({
    rest: {
      method: 'POST',
      path: '/v1/setup/recover',
      status: 202,
      summary: 'Restore a lost cluster on a new host from its bucket and recovery kit, using the setup secret',
      tag: 'session',
    },
  })
  .input(SetupRecoverInputSchema.strict())
  .output(SetupStatusSchema)
  .mutation(({ ctx, input, signal }) =>
    ctx.services.setup.recover(input, { from: ctx.from, signal: signal ?? ctx.closing }),
  );

/** This is a mutation only because a query would have the secret in its URL. */
const status = publicProcedure
  .meta({
    rest: {
      method: 'POST',
      path: '/v1/setup/status',
      summary: "Get the progress of a new host's join or recovery, using the setup secret",
      tag: 'session',
    },
    record: 'never',
  })
  .input(SetupSecretInputSchema.strict())
  .output(SetupStatusSchema)
  .mutation(({ ctx, input, signal }) =>
    ctx.services.setup.status(input, { from: ctx.from, signal: signal ?? ctx.closing }),
  );

export const setupRouter = t.router({ join, recover, status });
