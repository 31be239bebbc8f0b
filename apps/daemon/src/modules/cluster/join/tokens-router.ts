import {
  CreateJoinTokenInputSchema,
  CreateJoinTokenOutputSchema,
  type JoinToken,
  ListJoinTokensInputSchema,
  ListJoinTokensOutputSchema,
  RevokeJoinTokenInputSchema,
  RevokeJoinTokenOutputSchema,
} from '@quorate/core/api/join-tokens';
import { firstWhere, searchable } from '@quorate/core/api/search';
import { lazyFor } from '@quorate/kit/lazy';
import { t } from '../../../platform/rpc/init';
import { admissionProcedure, changeOf, operatorProcedure, viewerProcedure } from '../../../platform/rpc/procedures';
import type { JoinTokens } from './tokens';
import { placeOf } from './tokens';

declare module '../../../platform/rpc/services' {
  interface ApiServices {
    readonly tokens: JoinTokens;
  }
}

/** Mints a join token; its plaintext is in this one answer and nowhere else. */
const createJoinToken = admissionProcedure
  .meta({
    rest: {
      method: 'POST',
      path: '/v1/nodes/join-tokens',
      status: 201,
      summary: 'Create a join token and return its secret, which cannot be retrieved again',
      tag: 'join tokens',
    },
    isOneWrite: true,
  })
  .input(CreateJoinTokenInputSchema.strict())
  .output(CreateJoinTokenOutputSchema)
  .mutation(({ ctx, input, signal }) => ctx.services.tokens.create(input, changeOf(ctx, signal)));

/** Join tokens with who used them, when and from where, newest first; never a plaintext. */
const listJoinTokens = viewerProcedure
  .meta({
    rest: {
      method: 'GET',
      path: '/v1/nodes/join-tokens',
      status: 200,
      summary: 'List join tokens and the hosts that used them',
      tag: 'join tokens',
    },
  })
  .input(ListJoinTokensInputSchema.strict())
  .output(ListJoinTokensOutputSchema)
  .query(async ({ ctx, input, signal }) => {
    const { cursor, limit, search } = input;
    const all = searchIn(await ctx.services.tokens.list(signal ?? ctx.closing))(search);
    const begin = cursor === undefined ? 0 : firstWhere(all, (token) => placeOf(token) < cursor);
    const tokens = all.slice(begin, begin + limit);
    const last = tokens.at(-1);
    return {
      tokens,
      nextCursor: last !== undefined && begin + limit < all.length ? placeOf(last) : null,
      total: all.length,
    };
  });

const textsOf = ({ name, id, createdBy, state, uses }: JoinToken) => [
  name,
  id,
  createdBy,
  state,
  ...uses.flatMap((use) => [use.memberName, use.from]),
];

const searchIn = lazyFor((all: readonly JoinToken[]) => searchable(all, textsOf));

/** Ends a join token; joins it has admitted already go on. */
const revokeJoinToken = operatorProcedure
  .meta({
    rest: {
      method: 'DELETE',
      path: '/v1/nodes/join-tokens/{id}',
      status: 200,
      summary: 'Revoke a join token',
      tag: 'join tokens',
    },
    isOneWrite: true,
  })
  .input(RevokeJoinTokenInputSchema.strict())
  .output(RevokeJoinTokenOutputSchema)
  .mutation(async ({ ctx, input, signal }) => ({
    token: await ctx.services.tokens.revoke(input.id, changeOf(ctx, signal)),
  }));

export const joinTokensRouter = t.router({ create: createJoinToken, list: listJoinTokens, revoke: revokeJoinToken });
