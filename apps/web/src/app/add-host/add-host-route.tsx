import { useSearchParams } from 'next/navigation';
import type { PageContext } from '../../components/page-context';
import { AdoptWizard } from '../../features/add-host/adopt-wizard';
import { InviteWizard } from '../../features/add-host/invite-wizard';
import { JoinWizardPanel } from '../../features/add-host/join-wizard-panel';
import { formatWizardState, type JoinWizardState, parseWizardState } from '../../features/add-host/join-wizard-url';
import { replaceQuery, withTableOrders } from '../../lib/navigate';
import { AppFrame } from '../app-frame';

/** The Add host page, which invites or adopts a host and follows its join. */
export const AddHostRoute = () => (
  <AppFrame title="Add host" isDetail>
    {(page) => <Join {...page} />}
  </AppFrame>
);

const Join = ({ status, disabledReasonFor }: PageContext) => {
  const urlState = parseWizardState(new URLSearchParams(useSearchParams()));
  const disabledReason = disabledReasonFor('admission');
  const updateUrl = (changes: Partial<JoinWizardState>): void => {
    const next = formatWizardState({ ...urlState, ...changes });
    if (next !== formatWizardState(urlState)) replaceQuery(withTableOrders(next));
  };
  return (
    <div className="max-w-4xl">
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
  );
};
