'use client';

import type { ClusterStatus } from '@quorate/core/api/cluster';
import { Power } from 'lucide-react';
import { useState } from 'react';
import { beginSentence } from '../lib/format';
import { Button } from '../ui/button';
import { Notice } from '../ui/notice';
import { useFrame } from './frame';
import { createLazyDialog } from './lazy-dialog';
import { TextWithTimes } from './text-with-times';

const takeOverDialog = createLazyDialog(() => import('./take-over-dialog').then((file) => file.TakeOverDialog));

/** Over each page while this cluster is held as a copy of another one: what waits, and the word that begins it. */
export const HeldBanner = ({ healthChecks }: Pick<ClusterStatus, 'healthChecks'>) => {
  const { refusalFor } = useFrame();
  const [isAsking, setIsAsking] = useState(false);
  const held =
    healthChecks.find(({ code }) => code === 'CLONE_SUSPENDED') ??
    healthChecks.find(({ code }) => code === 'BACKUP_LOCATION_CONFLICT');
  if (held === undefined) return null;
  return (
    <Notice
      tone={held.severity === 'critical' ? 'critical' : 'warning'}
      title={held.title}
      actions={
        <Button size="small" icon={Power} disabledReason={refusalFor('admin')} onClick={() => setIsAsking(true)}>
          Take over…
        </Button>
      }
    >
      <p className="max-w-prose">{held.why}</p>
      <p className="max-w-prose wrap-anywhere">
        <TextWithTimes text={beginSentence(held.evidence)} />
      </p>
      {isAsking && <takeOverDialog.Part refusal={refusalFor('admin')} onClose={() => setIsAsking(false)} />}
    </Notice>
  );
};
