import type { Snapshot } from '@quorate/core/api/backups';
import { isOffSite } from '@quorate/core/backup/off-site-place';
import { TimeText } from '../../components/time-text';
import { toneLooks } from '../../ui/tone';
import { ToneMark } from '../../ui/tone-mark';
import { formatTook } from './format-took';
import { checkWords, outcomeLooks, type SnapshotCheck, stateLooks } from './snapshot-looks';

type Copy = Snapshot['copies'][number];

/** Each file on each replica: where it came from, and what its verification found, line by line. */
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
          <ToneMark tone={stateLooks[copy.verification.state].tone}>
            {stateLooks[copy.verification.state].words}
          </ToneMark>
        </div>
        <p className="text-xs text-soft">{whereFrom(copy)}</p>
        {!isOffSite(copy.replica) && <Verification copy={copy} />}
      </li>
    ))}
  </ul>
);

const whereFrom = ({ replica, copiedFrom, isReachable }: Copy): string => {
  if (isOffSite(replica))
    return `Uploaded by ${copiedFrom ?? 'a replica'} after verification. The size and checksum were checked after the upload.${isReachable ? '' : ' This object store is no longer configured on any replica.'}`;
  return `${copiedFrom === null ? 'Created or imported on this replica.' : `Copied from ${copiedFrom}.`}${isReachable ? '' : ' The replica is offline, so this copy is unavailable.'}`;
};

const Verification = ({ copy: { replica, verification } }: { readonly copy: Copy }) => {
  if (verification.at === null) return null;
  return (
    <>
      <p className="text-xs text-soft">
        Checked <TimeText at={verification.at} />
        {verification.restoreMs !== null && `. The test restore took ${formatTook(verification.restoreMs)}.`}
      </p>
      <SnapshotChecks label={`Checks on ${replica}`} checks={verification.checks} />
    </>
  );
};

/** What was looked at when a copy was restored, in the order in which it was done. */
const SnapshotChecks = ({ label, checks }: { readonly label: string; readonly checks: readonly SnapshotCheck[] }) => (
  <ol aria-label={label} className="flex flex-col divide-y divide-line border-t border-line">
    {checks.map(({ check, outcome, detail }) => {
      const look = outcomeLooks[outcome];
      const { icon: Icon, text } = toneLooks[look.tone];
      return (
        <li key={check} className="flex items-start gap-2.5 py-1.5">
          <Icon aria-hidden className={`mt-0.5 size-4 shrink-0 ${text}`} />
          <div className="flex min-w-0 flex-col">
            <span className={outcome === 'failed' ? `font-medium ${text}` : ''}>
              <span className="sr-only">{look.words}: </span>
              {checkWords[check]}
            </span>
            {detail !== '' && <span className="text-xs wrap-anywhere text-soft">{detail}</span>}
          </div>
        </li>
      );
    })}
  </ol>
);
