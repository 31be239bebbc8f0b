'use client';

import { LoaderCircle, RotateCcw } from 'lucide-react';
import { useNow } from '../../components/clock';
import type { Frame } from '../../components/frame';
import { RelativeTime } from '../../components/time-text';
import { formatList } from '../../lib/format';
import { Button } from '../../ui/button';
import { ArrivalView, outcomeLabels } from './arrival-view';
import { TokenStateMark } from './token-facts';
import { tokenStateAt } from './token-state';
import { useArrivals } from './use-arrivals';

type InvitationWatchProps = {
  readonly tokenId: string;
  readonly status: Frame['status'];
  /** Begins anew with another invitation. */
  readonly onAgain: () => void;
};

/** Waits for hosts that use an invitation, and follows each until it is a voter or has failed. */
export const InvitationWatch = ({ tokenId, status, onAgain }: InvitationWatchProps) => {
  const { token, arrivals } = useArrivals(tokenId, status);
  const now = useNow();
  const isOpen = token === undefined || tokenStateAt(token, now) === 'active';
  const joined = arrivals.filter(({ outcome }) => outcome === 'member');
  return (
    <>
      {/* Told once for each arrival; the progress moves too often to be spoken. */}
      <p role="status" className="sr-only">
        {arrivals.length > 0 &&
          `Hosts that used this invitation: ${formatList(arrivals.map(({ name, outcome }) => `${name} (${outcomeLabels[outcome]})`))}.`}
      </p>
      {token && (
        <p className="flex flex-wrap items-center gap-x-4 gap-y-1 text-sm text-soft">
          <TokenStateMark token={token} />
          <span>
            {token.uses.length} of {token.maxUses} {token.maxUses === 1 ? 'use' : 'uses'}
          </span>
          {isOpen && (
            <span className="inline-flex gap-1">
              expires <RelativeTime at={token.expiresAt} />
            </span>
          )}
        </p>
      )}
      {arrivals.length > 0 && (
        <ul aria-label="Hosts that used this invitation" className="flex flex-col gap-3">
          {arrivals.map((arrival) => (
            <ArrivalView key={arrival.joinId} arrival={arrival} />
          ))}
        </ul>
      )}
      {isOpen &&
        (token === undefined || joined.length < token.maxUses) &&
        !arrivals.some(({ outcome }) => outcome === 'joining') && (
          <p className="flex items-center gap-2 text-soft">
            <LoaderCircle aria-hidden className="size-4 shrink-0 text-faint motion-safe:animate-spin" />
            {arrivals.length === 0 ? 'Waiting for a host to use the invitation.' : 'Waiting for the next join attempt.'}{' '}
            After you copy the invitation, you can close or reload this page.
          </p>
        )}
      <div>
        <Button icon={RotateCcw} onClick={onAgain}>
          {isOpen ? 'Create another invitation' : 'Create new invitation'}
        </Button>
      </div>
    </>
  );
};
