'use client';

import type { JoinToken } from '@quorate/core/api/join-tokens';
import { useQuery } from '@tanstack/react-query';
import { useEffect, useState } from 'react';
import type { Frame } from '../../components/frame';
import { useTRPC } from '../../lib/api-context';
import { type Arrival, arrivalsOf, rememberJoins } from './arrivals';
import { lastJoinQuery, newestTokensQuery } from './token-queries';

type Arrivals = {
  readonly arrivals: readonly Arrival[];
  /** The token as the list has it; undefined while it is not read, or when it is too old for the list. */
  readonly token: JoinToken | undefined;
};

/** Who comes with a token, live. */
export const useArrivals = (
  tokenId: string,
  { joins, members }: Pick<Frame['status'], 'joins' | 'members'>,
): Arrivals => {
  const trpc = useTRPC();
  const tokens = useQuery(newestTokensQuery(trpc));
  const last = useQuery(lastJoinQuery(trpc, tokenId));
  const [seen, setSeen] = useState<ReturnType<typeof rememberJoins>>([]);
  useEffect(() => setSeen((before) => rememberJoins(before, joins, tokenId)), [joins, tokenId]);
  const token = tokens.data?.tokens.find(({ id }) => id === tokenId);
  return { token, arrivals: arrivalsOf({ tokenId, joins, members, uses: token?.uses ?? [], seen, last: last.data }) };
};
