import { isOffSite } from '@quorate/core/cluster-backups/snapshots/off-site-location';
import type { Snapshot } from '@quorate/core/cluster-backups/snapshots/reports';
import { TimeText } from '../../components/time-text';
import { StatusLabel } from '../../ui/status-label';
import { TONE_STYLES } from '../../ui/tone';
import { formatElapsed } from './format-elapsed';
import { checkLabels, checkOutcomeStyles, type SnapshotCheck, stateStyles } from './snapshot-labels';

type Copy = Snapshot['copies'][number];

/** Lists the copies of a backup, each with its origin and the results of its verification checks. */
export const SnapshotCopies = ({ copies }: { readonly copies: readonly Copy[] }) => (
  <ul aria-label="Copies" className="flex flex-col gap-3">
    {copies.map((copy) => (
      <li
        key={copy.replica}
        aria-label={copy.replica}
        className="flex flex-col gap-2 rounded-lg border border-line px-3.5 py-3"
      >
        <div className="flex flex-wrap items-baseline justify-between gap-x-3">
          <h4 className="font-medium">{copy.replica}</h4>
          <StatusLabel tone={stateStyles[copy.verification.state].tone}>
            {stateStyles[copy.verification.state].label}
          </StatusLabel>
        </div>
        <p className="text-xs text-soft">{describeCopyOrigin(copy)}</p>
        {!isOffSite(copy.replica) && <Verification copy={copy} />}
      </li>
    ))}
  </ul>
);

const describeCopyOrigin = ({ replica, copiedFrom, isReachable, isReplicaRemoved }: Copy): string => {
  if (isReplicaRemoved) return 'The host was removed from the cluster, so this copy no longer counts.';
  if (isOffSite(replica))
    return `Uploaded by ${copiedFrom ?? 'a host'} after verification. The size and checksum were checked after the upload.${isReachable ? '' : ' This object store is no longer configured on any host.'}`;
  return `${copiedFrom === null ? 'Created or imported on this host.' : `Copied from ${copiedFrom}.`}${isReachable ? '' : ' The host is offline, so this copy is unavailable.'}`;
};

const Verification = ({ copy: { replica, verification } }: { readonly copy: Copy }) => {
  if (verification.at === null) return null;
  return (
    <>
      <p className="text-xs text-soft">
        Checked <TimeText at={verification.at} />
        {verification.restoreMs !== null && `. The test restore took ${formatElapsed(verification.restoreMs)}.`}
      </p>
      <SnapshotChecks label={`Checks on ${replica}`} checks={verification.checks} />
    </>
  );
};

/** Lists the checks of a copy's test restore, in the order in which they ran. */
const SnapshotChecks = ({ label, checks }: { readonly label: string; readonly checks: readonly SnapshotCheck[] }) => (
  <ol aria-label={label} className="flex flex-col divide-y divide-line border-t border-line">
    {checks.map(({ check, outcome, detail }) => {
      const outcomeStyle = checkOutcomeStyles[outcome];
      const { icon: Icon, text } = TONE_STYLES[outcomeStyle.tone];
      return (
        <li key={check} className="flex items-start gap-2.5 py-1.5">
          <Icon aria-hidden className={`mt-0.5 size-4 shrink-0 ${text}`} />
          <div className="flex min-w-0 flex-col">
            <span className={outcome === 'failed' ? `font-medium ${text}` : ''}>
              <span className="sr-only">{outcomeStyle.label}: </span>
              {checkLabels[check]}
            </span>
            {detail !== '' && <span className="text-xs wrap-anywhere text-soft">{detail}</span>}
          </div>
        </li>
      );
    })}
  </ol>
);
