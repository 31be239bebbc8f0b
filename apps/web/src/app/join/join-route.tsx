'use client';

import { useSearchParams } from 'next/navigation';
import type { Frame } from '../../components/frame';
import { type JoinPlace, placeFrom, placeToQuery } from '../../features/join/join-address';
import { JoinWizardPanel } from '../../features/join/join-wizard-panel';
import { JoinsPanel } from '../../features/join/joins-panel';
import { PullInWizard } from '../../features/join/pull-in-wizard';
import { InviteWizard } from '../../features/tokens/invite-wizard';
import { TokensPanel } from '../../features/tokens/tokens-panel';
import { replaceQuery } from '../../lib/navigate';
import { AppFrame } from '../app-frame';

/** Invitations, tokens, and the joins under way. */
export const JoinRoute = () => (
  <AppFrame title="Add replica" description="Join a new host to the cluster as a replica, and manage join tokens.">
    {(frame) => <Join {...frame} />}
  </AppFrame>
);

const Join = ({ status, refusalFor }: Frame) => {
  const place = placeFrom(new URLSearchParams(useSearchParams()));
  const refusal = refusalFor('admission');
  const go = (part: Partial<JoinPlace>): void => {
    const next = placeToQuery({ ...place, ...part });
    if (next !== placeToQuery(place)) replaceQuery(next);
  };
  return (
    <div className="grid grid-cols-1 items-start gap-4 xl:grid-cols-12">
      <div className="flex min-w-0 flex-col gap-4 xl:col-span-8">
        <JoinWizardPanel way={place.way} onWay={(way) => go({ way, tokenId: null })}>
          {place.way === 'invite' ? (
            <InviteWizard
              status={status}
              refusal={refusal}
              tokenId={place.tokenId}
              onToken={(tokenId) => go({ tokenId })}
            />
          ) : (
            <PullInWizard
              status={status}
              refusal={refusal}
              firstDraft={place.draft}
              tokenId={place.tokenId}
              onProgress={(draft, tokenId) => go({ way: 'pull', draft, tokenId })}
            />
          )}
        </JoinWizardPanel>
      </div>
      <div className="flex min-w-0 flex-col gap-4 xl:col-span-4">
        <JoinsPanel joins={status.joins} />
      </div>
      <div className="min-w-0 xl:col-span-12">
        <TokensPanel disabledReason={refusalFor('operator')} />
      </div>
    </div>
  );
};
