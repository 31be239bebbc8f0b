import type { JoinToken } from '@quorate/core/api/join-tokens';
import { useQuery } from '@tanstack/react-query';
import { LoaderCircle, RotateCcw } from 'lucide-react';
import { useEffect, useState } from 'react';
import { useNow } from '../../components/clock';
import type { PageContext } from '../../components/page-context';
import { RelativeTime } from '../../components/time-text';
import { useTRPC } from '../../lib/api-context';
import { formatList } from '../../lib/format';
import { Button } from '../../ui/button';
import { JoinAttemptView, OUTCOME_LABELS } from './join-attempt-view';
import { type JoinAttempt, listJoinAttempts, rememberJoins } from './join-attempts';
import { TokenStateMark } from './token-facts';
import { lastJoinQuery, newestTokensQuery } from './token-queries';
import { getJoinTokenState } from './token-state';

type JoinAttempts = {
  readonly attempts: readonly JoinAttempt[];
  /** The token, or undefined while the list is loading or if the token is too old to be on its first page. */
  readonly token: JoinToken | undefined;
};

type InvitationProgressProps = {
  readonly tokenId: string;
  readonly status: PageContext['status'];
  /** Restarts the wizard to create another invitation. */
  readonly onRestart: () => void;
};

/** Waits for hosts to use an invitation, and shows the progress of each host until it has joined or failed. */
export const InvitationProgress = ({ tokenId, status, onRestart }: InvitationProgressProps) => {
  const { token, attempts } = useJoinAttempts(tokenId, status);
  const now = useNow();
  const isActive = token === undefined || getJoinTokenState(token, now) === 'active';
  const joined = attempts.filter(({ outcome }) => outcome === 'member');
  return (
    <>
      {/* Screen readers announce only the outcomes. The progress changes too often to be announced. */}
      <p role="status" className="sr-only">
        {attempts.length > 0 &&
          `Hosts that used this invitation: ${formatList(attempts.map(({ name, outcome }) => `${name} (${OUTCOME_LABELS[outcome]})`))}.`}
      </p>
      {token && (
        <p className="flex flex-wrap items-center gap-x-4 gap-y-1 text-sm text-soft">
          <TokenStateMark token={token} />
          <span>
            {token.uses.length} of {token.maxUses} {token.maxUses === 1 ? 'use' : 'uses'}
          </span>
          {isActive && (
            <span className="inline-flex gap-1">
              expires <RelativeTime at={token.expiresAt} isDeadline />
            </span>
          )}
        </p>
      )}
      {attempts.length > 0 && (
        <ul aria-label="Hosts that used this invitation" className="flex flex-col gap-3">
          {attempts.map((attempt) => (
            <JoinAttemptView key={attempt.joinId} attempt={attempt} hasSteps={token?.kind !== 'node'} />
          ))}
        </ul>
      )}
      {isActive &&
        (token === undefined || joined.length < token.maxUses) &&
        !attempts.some(({ outcome }) => outcome === 'joining') && (
          <p className="flex items-center gap-2 text-soft">
            <LoaderCircle aria-hidden className="size-4 shrink-0 text-faint motion-safe:animate-spin" />
            {attempts.length === 0 ? 'Waiting for a host to use the invitation.' : 'Waiting for the next join attempt.'}{' '}
            After you copy the invitation, you can close or reload this page.
          </p>
        )}
      <div>
        <Button icon={RotateCcw} onClick={onRestart}>
          {isActive ? 'Create another invitation' : 'Create new invitation'}
        </Button>
      </div>
    </>
  );
};

/** Tracks the hosts that use a join token, including joins that have failed since the page was opened. */
const useJoinAttempts = (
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
