'use client';

import { useQuery } from '@tanstack/react-query';
import { LifeBuoy } from 'lucide-react';
import { FailureNotice } from '../../components/failure-notice';
import { useFrame } from '../../components/frame';
import { createLazyDialog, usePreloadDialogs } from '../../components/lazy-dialog';
import { TimeText } from '../../components/time-text';
import { useTRPC } from '../../lib/api-context';
import { readFailure } from '../../lib/api-failure';
import { useSessionState } from '../../lib/session/session-context';
import { useAddressQuery } from '../../lib/use-address-query';
import { Button } from '../../ui/button';
import { Fact } from '../../ui/fact';
import { Panel } from '../../ui/panel';
import { Skeleton } from '../../ui/skeleton';
import { ToneMark } from '../../ui/tone-mark';
import { describeKit } from './describe-kit';
import { recoveryKitQuery } from './recovery-kit-query';

const kitDialog = createLazyDialog(() => import('./recovery-kit-dialog').then((file) => file.RecoveryKitDialog));

/** Whether there is a kit that would bring the whole cluster back, and the way to make one (`?kit=new`). */
export const RecoveryKitPanel = () => {
  const { refusalFor } = useFrame();
  const query = useQuery(recoveryKitQuery(useTRPC()));
  const session = useSessionState();
  const user = session.phase === 'signed-in' ? session.user : null;
  const [address, changeAddress] = useAddressQuery();
  usePreloadDialogs(kitDialog);
  const words = query.data && describeKit(query.data);
  const last = query.data?.last ?? null;
  const strangerRefusal = user === null ? 'Sign in with a user account. API tokens cannot create recovery kits.' : null;
  return (
    <Panel
      id="recovery-kit"
      title="Recovery kit"
      note="CA key and cluster key in one encrypted file"
      actions={
        <Button
          size="small"
          icon={LifeBuoy}
          look={words && words.tone !== 'ok' ? 'primary' : 'secondary'}
          disabledReason={refusalFor('admin') ?? strangerRefusal}
          onClick={() => changeAddress({ kit: 'new' })}
        >
          Create recovery kit
        </Button>
      }
    >
      <div className="flex flex-col gap-4">
        {query.isError && (
          <FailureNotice
            tone="warning"
            failure={readFailure(query.error)}
            what="Failed to load the recovery kit status"
          />
        )}
        {query.isPending && <Skeleton className="h-12" />}
        {words && (
          <p className="flex flex-wrap items-baseline gap-x-3 gap-y-1">
            <ToneMark tone={words.tone} pill>
              {words.mark}
            </ToneMark>
            <span className="max-w-prose text-soft">{words.sentence}</span>
          </p>
        )}
        {last && (
          <dl className="grid grid-cols-2 gap-x-6 gap-y-3 md:grid-cols-4">
            <Fact name="Last created">
              <TimeText at={last.createdAt} />
            </Fact>
            <Fact name="Created by">
              <span className="wrap-anywhere">{last.createdBy}</span>
            </Fact>
            <Fact name="Cluster CA">
              <span className="font-mono text-xs" title={last.caFingerprint}>
                {last.caFingerprint.replace('sha256:', '').slice(0, 12)}…
              </span>
            </Fact>
            <Fact name="Cluster key">
              <span className="font-mono text-xs">{last.clusterKeyId}</span>
            </Fact>
          </dl>
        )}
      </div>
      {address.get('kit') !== null && user && (
        <kitDialog.Part hasPassword={user.hasPassword} onClose={() => changeAddress({ kit: null })} />
      )}
    </Panel>
  );
};
