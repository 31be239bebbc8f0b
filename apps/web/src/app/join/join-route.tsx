'use client';

import { useSearchParams } from 'next/navigation';
import type { PageContext } from '../../components/page-context';
import { AdoptWizard } from '../../features/join/adopt-wizard';
import { JoinWizardPanel } from '../../features/join/join-wizard-panel';
import { formatWizardState, type JoinWizardState, parseWizardState } from '../../features/join/join-wizard-url';
import { JoinsPanel } from '../../features/join/joins-panel';
import { InviteWizard } from '../../features/join-tokens/invite-wizard';
import { TokensPanel } from '../../features/join-tokens/tokens-panel';
import { replaceQuery, withTableOrders } from '../../lib/navigate';
import { AppFrame } from '../app-frame';

/** The Add replica page, with the join wizards, the joins in progress and the join tokens. */
export const JoinRoute = () => <AppFrame title="Add replica">{(page) => <Join {...page} />}</AppFrame>;

const Join = ({ status, disabledReasonFor }: PageContext) => {
  const urlState = parseWizardState(new URLSearchParams(useSearchParams()));
  const disabledReason = disabledReasonFor('admission');
  const updateUrl = (changes: Partial<JoinWizardState>): void => {
    const next = formatWizardState({ ...urlState, ...changes });
    if (next !== formatWizardState(urlState)) replaceQuery(withTableOrders(next));
  };
  return (
    <div className="grid grid-cols-1 items-start gap-4 xl:grid-cols-12">
      <div className="flex min-w-0 flex-col gap-4 xl:col-span-8">
        <JoinWizardPanel method={urlState.way} onMethodChange={(way) => updateUrl({ way, tokenId: null })}>
          {urlState.way === 'invite' ? (
            <InviteWizard
              status={status}
              disabledReason={disabledReason}
              tokenId={urlState.tokenId}
              onToken={(tokenId) => updateUrl({ tokenId })}
            />
          ) : (
            <AdoptWizard
              status={status}
              disabledReason={disabledReason}
              initialDraft={urlState.draft}
              tokenId={urlState.tokenId}
              onProgress={(draft, tokenId) => updateUrl({ way: 'pull', draft, tokenId })}
            />
          )}
        </JoinWizardPanel>
      </div>
      <div className="flex min-w-0 flex-col gap-4 xl:col-span-4">
        <JoinsPanel joins={status.joins} />
      </div>
      <div className="min-w-0 xl:col-span-12">
        <TokensPanel disabledReason={disabledReasonFor('operator')} />
      </div>
    </div>
  );
};
