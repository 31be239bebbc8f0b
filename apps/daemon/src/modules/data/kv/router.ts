// The API procedures of the key-value store.

import {
  DeleteKvInputSchema,
  DeleteKvOutputSchema,
  GetKvInputSchema,
  GetKvOutputSchema,
  KV_VALUE_MAX_BYTES,
  type KvMessage,
  KvMessageSchema,
  ListKvInputSchema,
  ListKvOutputSchema,
  PutKvInputSchema,
  PutKvOutputSchema,
  WatchKvInputSchema,
} from '@quorate/core/api/kv';
import { type TrackedEnvelope, tracked } from '@trpc/server';
import { t } from '../../../platform/rpc/init';
import { getReadAge, operatorProcedure, toMutationContext, viewerProcedure } from '../../../platform/rpc/procedures';
import { streamUntil } from '../../../platform/rpc/stream';
import type { KvService } from './service';

declare module '../../../platform/rpc/services' {
  interface ApiServices {
    readonly kv: KvService;
  }
}

const rest = { tag: 'kv' } as const;
const keyEndpoint = { ...rest, path: '/v1/kv/keys/{key}', endsWithPath: true } as const;
/** JSON escaping expands a byte to at most six bytes, and the rest of the body needs space too. */
const BODY_MAX_BYTES = 7 * KV_VALUE_MAX_BYTES;

export const kvRouter = t.router({
  list: viewerProcedure
    .meta({ rest: { ...rest, method: 'GET', path: '/v1/kv/keys', summary: 'List the entries of the key-value store' } })
    .input(ListKvInputSchema.strict())
    .output(ListKvOutputSchema)
    .query(async ({ ctx, input, signal }) => ({
      ...getReadAge(ctx, input),
      ...(await ctx.services.kv.list(input, signal ?? ctx.closing)),
    })),

  get: viewerProcedure
    .meta({ rest: { ...keyEndpoint, method: 'GET', summary: 'Get the value and version of a key' } })
    .input(GetKvInputSchema.strict())
    .output(GetKvOutputSchema)
    .query(async ({ ctx, input, signal }) => ({
      ...getReadAge(ctx, input),
      ...(await ctx.services.kv.get(input, signal ?? ctx.closing)),
    })),

  put: operatorProcedure
    .meta({
      rest: {
        ...keyEndpoint,
        method: 'PUT',
        bodyLimitBytes: BODY_MAX_BYTES,
        summary: 'Set a key, with an optional version check',
      },
      isGroupCommit: true,
    })
    .input(PutKvInputSchema.strict())
    .output(PutKvOutputSchema)
    .mutation(({ ctx, input, signal }) => ctx.services.kv.put(input, toMutationContext(ctx, signal))),

  delete: operatorProcedure
    .meta({
      rest: { ...keyEndpoint, method: 'DELETE', summary: 'Delete a key, with an optional version check' },
      isGroupCommit: true,
    })
    .input(DeleteKvInputSchema.strict())
    .output(DeleteKvOutputSchema)
    .mutation(({ ctx, input, signal }) => ctx.services.kv.remove(input, toMutationContext(ctx, signal))),

  watch: viewerProcedure
    .meta({
      rest: {
        ...rest,
        method: 'GET',
        path: '/v1/kv/watch',
        summary: 'Stream changes to keys, starting with their current values',
        events: KvMessageSchema,
      },
    })
    .input(WatchKvInputSchema.strict().optional())
    .subscription(async function* ({
      ctx,
      input = {},
      signal,
    }): AsyncGenerator<TrackedEnvelope<KvMessage>, void, unknown> {
      for await (const { id, message } of streamUntil({ closing: ctx.closing, signal }, (streamSignal) =>
        ctx.services.kv.watch(input, streamSignal),
      ))
        yield tracked(id, message);
    }),
});
