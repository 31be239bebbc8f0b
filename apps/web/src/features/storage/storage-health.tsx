// The health, the capacity and the problems of replicated storage.

import type { StorageCapacity, StorageStatus } from '@quorate/core/storage/schemas';
import { ClusterLink } from '../../components/compute-components';
import { usePageContext } from '../../components/page-context';
import { TextWithTimes } from '../../components/text-with-times';
import { formatBytes, formatSpan } from '../../lib/format';
import { pageLink } from '../../lib/page-link';
import { Button } from '../../ui/button';
import { Fact } from '../../ui/fact';
import { Notice } from '../../ui/notice';
import { ProgressBar } from '../../ui/progress-bar';
import { StatusLabel } from '../../ui/status-label';
import type { Tone } from '../../ui/tone';
import { CapacityFacts, DescribedFact } from './capacity-facts';
import type { OpenDialog } from './storage-dialogs';

type HealthProps = { readonly status: StorageStatus; readonly open: OpenDialog };
type HealthStyle = { readonly tone: Tone; readonly label: string; readonly meaning: string };

const HEALTH_STYLES = {
  healthy: { tone: 'ok', label: 'Healthy', meaning: 'All data has three copies.' },
  rebalancing: { tone: 'info', label: 'Rebalancing', meaning: 'All data has three copies, and some are being moved.' },
  degraded: { tone: 'warning', label: 'Degraded', meaning: 'VMs work, but another failure may stop them.' },
  stalled: { tone: 'critical', label: 'Stalled', meaning: 'VMs or hosts are waiting for the storage.' },
  unavailable: { tone: 'critical', label: 'Unavailable', meaning: 'VMs cannot read or write some of their data.' },
  unknown: { tone: 'neutral', label: 'Unknown', meaning: 'The state of Ceph could not be read.' },
} as const satisfies Record<NonNullable<StorageStatus['health']>, HealthStyle>;

export const StorageHealth = ({ status, open }: HealthProps) => {
  const { pool, network, health, problems, capacity, recovery, release } = status;
  const { tone, label, meaning } = HEALTH_STYLES[health ?? 'unknown'];
  return (
    <>
      <dl className="grid grid-cols-2 gap-x-6 gap-y-4 lg:grid-cols-4">
        <DescribedFact name="Health" description={meaning}>
          <StatusLabel tone={tone}>{label}</StatusLabel>
        </DescribedFact>
        {capacity && <UsedCapacity {...capacity} />}
        {capacity && <CapacityFacts {...capacity} />}
        {pool !== null && (
          <Fact name="Storage pool">
            <ClusterLink href={pageLink('/storage', { name: pool })}>{pool}</ClusterLink>
          </Fact>
        )}
        <Fact name="Storage network">{network ?? 'Shared with the cluster'}</Fact>
        {release && <Fact name="Ceph version">{release.version}</Fact>}
      </dl>
      {recovery && <RecoveryProgress {...recovery} />}
      {problems.map(({ severity, message, remedy, steps }) => (
        <Notice
          key={message}
          tone={severity}
          title={{ critical: 'Critical', warning: 'Warning', info: 'Advice' }[severity]}
        >
          <p>{message}</p>
          <p>
            <span className="font-medium">To fix: </span>
            <TextWithTimes text={remedy} steps={steps} />
          </p>
        </Notice>
      ))}
      <RemedyButtons status={status} open={open} />
      {release?.notice && release.isAcknowledged && <p className="text-xs text-soft">Acknowledged: {release.notice}</p>}
    </>
  );
};

const UsedCapacity = ({
  usedBytes,
  safeBytes,
  usableBytes,
}: StorageCapacity & { readonly usedBytes: number | null }) => {
  if (usedBytes === null) return <Fact name="Used">Unknown</Fact>;
  const isUnsafe = usedBytes > safeBytes;
  return (
    <Fact name="Used">
      <div className="flex max-w-56 flex-col gap-1.5">
        <span className="font-medium tabular-nums">{formatBytes(usedBytes)}</span>
        <ProgressBar
          label="Share of the usable capacity that is used"
          percent={Math.min(100, (100 * usedBytes) / Math.max(1, usableBytes))}
          tone={isUnsafe ? 'warning' : 'accent'}
        />
        {isUnsafe && <span className="text-xs text-warning">More than is safe after a failure.</span>}
      </div>
    </Fact>
  );
};

const RecoveryProgress = ({ percent, remainingSeconds }: NonNullable<StorageStatus['recovery']>) => (
  <div className="flex flex-col gap-1.5">
    <p>
      <span className="font-medium">Copying data:</span> {Math.floor(percent)}% done.{' '}
      {remainingSeconds === null
        ? 'The remaining time is not known yet.'
        : `The remaining time is about ${formatSpan(remainingSeconds * 1_000)}.`}
    </p>
    <ProgressBar label="Copying data" percent={percent} />
  </div>
);

/** The actions that the remedies of the problems refer to. */
const RemedyButtons = ({ status: { capacity, release, needsKeyRotation, isFull }, open }: HealthProps) => {
  const common = { size: 'small', disabledReason: usePageContext().disabledReasonFor('admin') } as const;
  const isReleased = capacity?.isReserveReleased === true;
  return (
    <div className="flex flex-wrap gap-2 empty:hidden">
      {(isReleased || isFull) && (
        <Button {...common} onClick={() => open({ action: 'reserve', isReleased: !isReleased })}>
          {isReleased ? 'Restore the reserve…' : 'Release the reserve…'}
        </Button>
      )}
      {needsKeyRotation && (
        <Button {...common} onClick={() => open({ action: 'rotateKeys' })}>
          Rotate keys…
        </Button>
      )}
      {release?.notice && !release.isAcknowledged && (
        <Button {...common} onClick={() => open({ action: 'acknowledge', release })}>
          Acknowledge the release notice…
        </Button>
      )}
    </div>
  );
};
