'use client';

import type { ClusterStatus } from '@quorate/core/api/cluster';
import { Power } from 'lucide-react';
import { useState } from 'react';
import { capitalizeSentence } from '../lib/format';
import { Button } from '../ui/button';
import { createLazyDialog } from './lazy-dialog';
import { usePageContext } from './page-context';
import { StatusMessage } from './status-line';
import { TextWithTimes } from './text-with-times';

const takeOverDialog = createLazyDialog(() => import('./take-over-dialog').then((file) => file.TakeOverDialog));

/**
 * The status message on every page while this cluster is suspended because it may be a copy of another cluster. It explains
 * what is paused and offers the takeover that resumes it.
 */
export const SuspendedBanner = ({ healthChecks }: Pick<ClusterStatus, 'healthChecks'>) => {
  const { disabledReasonFor } = usePageContext();
  const [isConfirming, setIsConfirming] = useState(false);
  const healthCheck =
    healthChecks.find(({ code }) => code === 'CLONE_SUSPENDED') ??
    healthChecks.find(({ code }) => code === 'BACKUP_LOCATION_CONFLICT');
  if (healthCheck === undefined) return null;
  return (
    <>
      <StatusMessage
        topic="cluster"
        tone={healthCheck.severity === 'critical' ? 'critical' : 'warning'}
        title={healthCheck.title}
        actions={
          <Button
            size="small"
            icon={Power}
            disabledReason={disabledReasonFor('admin')}
            onClick={() => setIsConfirming(true)}
          >
            Take over…
          </Button>
        }
        details={
          <>
            <p>{healthCheck.impact}</p>
            <p>
              <TextWithTimes text={capitalizeSentence(healthCheck.evidence)} />
            </p>
          </>
        }
      />
      {isConfirming && (
        <takeOverDialog.Component disabledReason={disabledReasonFor('admin')} onClose={() => setIsConfirming(false)} />
      )}
    </>
  );
};
