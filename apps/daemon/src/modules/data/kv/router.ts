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
import { ageOf, changeOf, operatorProcedure, viewerProcedure } from '../../../platform/rpc/procedures';
import { streamUntil } from '../../../platform/rpc/stream';
import type { KvRoom } from './service';

declare module '../../../platform/rpc/services' {
  interface ApiServices {
    readonly kv: KvRoom;
  }
}

const rest = { status: 200, tag: 'kv' } as const;
const ofKey = { ...rest, path: '/v1/kv/keys/{key}', endsWithPath: true } as const;
/** JSON writes a byte as six at most. */
const BODY_MAX_BYTES = 7 * KV_VALUE_MAX_BYTES;

export const kvRouter = t.router({
  list: viewerProcedure
    .meta({ rest: { ...rest, method: 'GET', path: '/v1/kv/keys', summary: 'List the entries of the key-value store' } })
    .input(ListKvInputSchema.strict())
    .output(ListKvOutputSchema)
    .query(async ({ ctx, input, signal }) => ({
      ...ageOf(ctx, input),
      ...(await ctx.services.kv.list(input, signal ?? ctx.closing)),
    })),

  get: viewerProcedure
    .meta({ rest: { ...ofKey, method: 'GET', summary: 'Get the value and version of a key' } })
    .input(GetKvInputSchema.strict())
    .output(GetKvOutputSchema)
    .query(async ({ ctx, input, signal }) => ({
      ...ageOf(ctx, input),
      ...(await ctx.services.kv.get(input, signal ?? ctx.closing)),
    })),

  put: operatorProcedure
    .meta({
      rest: {
        ...ofKey,
        method: 'PUT',
        bodyLimitBytes: BODY_MAX_BYTES,
        summary: 'Set a key, with an optional version check',
      },
    })
    .input(PutKvInputSchema.strict())
    .output(PutKvOutputSchema)
    .mutation(({ ctx, input, signal }) => ctx.services.kv.put(input, changeOf(ctx, signal))),

  delete: operatorProcedure
    .meta({ rest: { ...ofKey, method: 'DELETE', summary: 'Delete a key, with an optional version check' } })
    .input(DeleteKvInputSchema.strict())
    .output(DeleteKvOutputSchema)
    .mutation(({ ctx, input, signal }) => ctx.services.kv.remove(input, changeOf(ctx, signal))),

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
      for await (const { id, message } of streamUntil({ closing: ctx.closing, signal }, (until) =>
        ctx.services.kv.watch(input, until),
      ))
        yield tracked(id, message);
    }),
});
