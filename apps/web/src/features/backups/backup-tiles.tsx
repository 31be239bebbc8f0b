import type { BackupStatus } from '@quorate/core/cluster-backups/snapshots/reports';
import { CalendarClock, Copy, type LucideIcon, ShieldCheck, Timer } from 'lucide-react';
import type { ReactNode } from 'react';
import { useNow } from '../../components/clock';
import { TONE_STYLES, type Tone } from '../../ui/tone';
import {
  type BackupMetric,
  getNewestVerifiedMetric,
  getNextRunMetric,
  getOffHostMetric,
  getRestoreTimeMetric,
} from './backup-metrics';

type BackupTilesProps = {
  /** Null while the status is loading. */ readonly status: BackupStatus | null;
  readonly replicaCount: number;
};

/**
 * The summary tiles of the Backups page: latest verified backup, latest off-host copy, restore time and next backup.
 */
export const BackupTiles = ({ status, replicaCount }: BackupTilesProps) => {
  const nowMs = useNow();
  return (
    <section aria-label="Cluster backup summary" aria-busy={status === null}>
      <dl className="grid grid-cols-2 gap-px overflow-hidden rounded-xl border border-line bg-line shadow-panel lg:grid-cols-4">
        <Tile
          icon={ShieldCheck}
          name="Latest verified cluster backup"
          metric={status && getNewestVerifiedMetric(status)}
        />
        <Tile icon={Copy} name="Latest off-host copy" metric={status && getOffHostMetric(status, { replicaCount })} />
        <Tile icon={Timer} name="Restore time" metric={status && getRestoreTimeMetric(status)} />
        <Tile icon={CalendarClock} name="Next backup" metric={status && getNextRunMetric(status, nowMs)} />
      </dl>
    </section>
  );
};

const Tile = ({
  icon: Icon,
  name,
  metric,
}: {
  readonly icon: LucideIcon;
  readonly name: string;
  readonly metric: BackupMetric | null;
}) => (
  <div className="flex min-w-0 flex-col gap-1 bg-surface px-4 py-2">
    <dt className="flex items-center gap-1.5 text-xs text-faint">
      <Icon aria-hidden className="size-3.5 shrink-0" />
      {name}
    </dt>
    <dd className="flex min-w-0 flex-col">
      <MetricValue tone={metric?.tone}>{metric?.value ?? '–'}</MetricValue>
      <span className="text-xs text-soft">{metric?.note ?? 'Loading…'}</span>
    </dd>
  </div>
);

/** Shows a metric's value. If a tone is given, the value has that tone's color and icon. */
const MetricValue = ({ tone, children }: { readonly tone: Tone | undefined; readonly children: ReactNode }) => {
  const ToneIcon = tone ? TONE_STYLES[tone].icon : null;
  return (
    <span
      className={`flex items-center gap-1.5 text-base leading-snug font-semibold tabular-nums ${tone ? TONE_STYLES[tone].text : ''}`}
    >
      {ToneIcon && <ToneIcon aria-hidden className="size-4 shrink-0" />}
      <span className="min-w-0 truncate">{children}</span>
    </span>
  );
};
