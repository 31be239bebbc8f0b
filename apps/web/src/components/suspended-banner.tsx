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

/** The banner replaces the message of these checks' incidents, because it offers the takeover. */
export const SUSPENSION_CODES: readonly string[] = ['CLONE_SUSPENDED', 'BACKUP_LOCATION_CONFLICT'];

/**
 * The status message on every page while this cluster is suspended because it may be a copy of another cluster. It explains
 * what is paused and offers the takeover that resumes it.
 */
export const SuspendedBanner = ({ healthChecks }: Pick<ClusterStatus, 'healthChecks'>) => {
  const { disabledReasonFor } = usePageContext();
  const [isConfirming, setIsConfirming] = useState(false);
  const [healthCheck] = SUSPENSION_CODES.flatMap((code) => healthChecks.filter((check) => check.code === code));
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
              <TextWithTimes text={capitalizeSentence(healthCheck.evidence)} steps={healthCheck.steps} />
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
