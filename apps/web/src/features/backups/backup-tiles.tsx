'use client';

import type { BackupStatus } from '@quorate/core/api/backups';
import { CalendarClock, Copy, type LucideIcon, ShieldCheck, Timer } from 'lucide-react';
import type { ReactNode } from 'react';
import { useNow } from '../../components/clock';
import { type Tone, toneLooks } from '../../ui/tone';
import { type Figure, newestVerifiedFigure, nextRunFigure, offHostFigure, restoreFigure } from './backup-figures';

type BackupTilesProps = {
  /** Null while it is asked for. */ readonly status: BackupStatus | null;
  readonly replicaCount: number;
};

/** The four questions of an operator: how old, how safe, how fast, and when again. */
export const BackupTiles = ({ status, replicaCount }: BackupTilesProps) => {
  const nowMs = useNow();
  return (
    <section aria-label="Backup summary" aria-busy={status === null}>
      <dl className="grid grid-cols-2 gap-px overflow-hidden rounded-xl border border-line bg-line shadow-panel lg:grid-cols-4">
        <Tile icon={ShieldCheck} name="Latest verified" figure={status && newestVerifiedFigure(status)} />
        <Tile icon={Copy} name="Latest off-host copy" figure={status && offHostFigure(status, { replicaCount })} />
        <Tile icon={Timer} name="Restore time" figure={status && restoreFigure(status)} />
        <Tile icon={CalendarClock} name="Next backup" figure={status && nextRunFigure(status, nowMs)} />
      </dl>
    </section>
  );
};

const Tile = ({
  icon: Icon,
  name,
  figure,
}: {
  readonly icon: LucideIcon;
  readonly name: string;
  readonly figure: Figure | null;
}) => (
  <div className="flex min-w-0 flex-col gap-1 bg-surface px-4 py-3">
    <dt className="flex items-center gap-1.5 text-xs text-faint">
      <Icon aria-hidden className="size-3.5 shrink-0" />
      {name}
    </dt>
    <dd className="flex min-w-0 flex-col">
      <FigureValue tone={figure?.tone}>{figure?.value ?? '–'}</FigureValue>
      <span className="text-xs text-soft">{figure?.note ?? 'Loading…'}</span>
    </dd>
  </div>
);

/** A figure with the mark of its tone, where it has one. */
export const FigureValue = ({ tone, children }: { readonly tone: Tone | undefined; readonly children: ReactNode }) => {
  const Mark = tone ? toneLooks[tone].icon : null;
  return (
    <span
      className={`flex items-center gap-1.5 text-lg leading-snug font-semibold tabular-nums ${tone ? toneLooks[tone].text : ''}`}
    >
      {Mark && <Mark aria-hidden className="size-4 shrink-0" />}
      <span className="min-w-0 truncate">{children}</span>
    </span>
  );
};
