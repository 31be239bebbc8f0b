import {
  CreateJoinTokenInputSchema,
  CreateJoinTokenOutputSchema,
  type JoinToken,
  ListJoinTokensInputSchema,
  ListJoinTokensOutputSchema,
  RevokeJoinTokenInputSchema,
  RevokeJoinTokenOutputSchema,
} from '@quorate/core/api/join-tokens';
import { createSearchIndex, partitionPoint } from '@quorate/core/api/search';
import { lazyPerKey } from '@quorate/kit/lazy';
import { t } from '../../../platform/rpc/init';
import {
  admissionProcedure,
  operatorProcedure,
  toMutationContext,
  viewerProcedure,
} from '../../../platform/rpc/procedures';
import type { JoinTokens } from './tokens';
import { tokenSortKey } from './tokens';

declare module '../../../platform/rpc/services' {
  interface ApiServices {
    readonly tokens: JoinTokens;
  }
}

/** Creates a join token. The secret appears only in this response. */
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
  .mutation(({ ctx, input, signal }) => ctx.services.tokens.create(input, toMutationContext(ctx, signal)));

/** Lists join tokens, newest first, with the hosts that used them. Secrets are never included. */
const listJoinTokens = viewerProcedure
  .meta({
    rest: {
      method: 'GET',
      path: '/v1/nodes/join-tokens',
      summary: 'List join tokens and the hosts that used them',
      tag: 'join tokens',
    },
  })
  .input(ListJoinTokensInputSchema.strict())
  .output(ListJoinTokensOutputSchema)
  .query(async ({ ctx, input, signal }) => {
    const { cursor, limit, search } = input;
    const matches = getSearcher(await ctx.services.tokens.list(signal ?? ctx.closing))(search);
    const start = cursor === undefined ? 0 : partitionPoint(matches, (token) => tokenSortKey(token) < cursor);
    const tokens = matches.slice(start, start + limit);
    const last = tokens.at(-1);
    return {
      tokens,
      nextCursor: last !== undefined && start + limit < matches.length ? tokenSortKey(last) : null,
      total: matches.length,
    };
  });

const searchableFields = ({ name, id, createdBy, state, uses }: JoinToken) => [
  name,
  id,
  createdBy,
  state,
  ...uses.flatMap((use) => [use.memberName, use.from]),
];

const getSearcher = lazyPerKey((matches: readonly JoinToken[]) => createSearchIndex(matches, searchableFields));

/** Revokes a join token. Joins that were already admitted with the token continue. */
const revokeJoinToken = operatorProcedure
  .meta({
    rest: {
      method: 'DELETE',
      path: '/v1/nodes/join-tokens/{id}',
      summary: 'Revoke a join token',
      tag: 'join tokens',
    },
    isOneWrite: true,
  })
  .input(RevokeJoinTokenInputSchema.strict())
  .output(RevokeJoinTokenOutputSchema)
  .mutation(async ({ ctx, input, signal }) => ({
    token: await ctx.services.tokens.revoke(input.id, toMutationContext(ctx, signal)),
  }));

export const joinTokensRouter = t.router({ create: createJoinToken, list: listJoinTokens, revoke: revokeJoinToken });
