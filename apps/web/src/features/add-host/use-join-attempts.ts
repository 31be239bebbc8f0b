import type { JoinToken } from '@quorate/core/api/join-tokens';
import { useQuery } from '@tanstack/react-query';
import { useEffect, useState } from 'react';
import type { PageContext } from '../../components/page-context';
import { useTRPC } from '../../lib/api-context';
import { type JoinAttempt, listJoinAttempts, rememberJoins } from './join-attempts';
import { lastJoinQuery, newestTokensQuery } from './token-queries';

type JoinAttempts = {
  readonly attempts: readonly JoinAttempt[];
  /** The token, or undefined while the list is loading or if the token is too old to be on its first page. */
  readonly token: JoinToken | undefined;
};

/** Tracks the hosts that use a join token, including joins that have failed since the page was opened. */
export const useJoinAttempts = (
  tokenId: string,
  { joins, members }: Pick<PageContext['status'], 'joins' | 'members'>,
): JoinAttempts => {
  const trpc = useTRPC();
  const tokens = useQuery(newestTokensQuery(trpc));
  const lastJoin = useQuery(lastJoinQuery(trpc, tokenId));
  const [seen, setSeen] = useState<ReturnType<typeof rememberJoins>>([]);
  useEffect(() => setSeen((previous) => rememberJoins(previous, joins, tokenId)), [joins, tokenId]);
  const token = tokens.data?.tokens.find(({ id }) => id === tokenId);
  const uses = token?.uses ?? [];
  // A host that only runs VMs has joined as soon as it has used the token.
  const joined = token?.kind === 'node' ? uses.map(({ memberName }) => ({ name: memberName })) : members;
  return {
    token,
    attempts: listJoinAttempts({ tokenId, joins, members: joined, uses, seen, lastJoin: lastJoin.data }),
  };
};
