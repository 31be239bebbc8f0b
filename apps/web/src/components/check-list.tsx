import type { JoinCheck } from '@quorate/core/cluster/join-saga';
import type { Tone } from '../ui/tone';
import { TONE_STYLES } from '../ui/tone';
import { JOIN_CHECK_LABELS, sortJoinChecks } from './join-check-labels';
import { TextWithTimes } from './text-with-times';

type CheckListProps = {
  /** The accessible name of the list. */
  readonly label: string;
  readonly checks: readonly JoinCheck[];
};

const SIDE_LABELS = { cluster: 'cluster', joiner: 'host' } as const satisfies Record<JoinCheck['side'], string>;
const VERDICT_STYLES = {
  pass: { tone: 'ok', label: 'Passed' },
  warn: { tone: 'warning', label: 'Warning' },
  fail: { tone: 'critical', label: 'Failed' },
} as const satisfies Record<JoinCheck['verdict'], { readonly tone: Tone; readonly label: string }>;

/**
 * Lists the preflight checks that the cluster and the joining host ran, with failures and warnings first and a
 * suggested fix for each.
 */
export const CheckList = ({ label, checks }: CheckListProps) => (
  <ul aria-label={label} className="grid grid-cols-1 gap-x-6 lg:grid-cols-2 wide:grid-cols-3">
    {sortJoinChecks(checks).map((check) => {
      const { tone, label: verdictLabel } = VERDICT_STYLES[check.verdict];
      const { icon: Icon, text } = TONE_STYLES[tone];
      return (
        <li
          key={`${check.side}-${check.id}`}
          className={`flex items-start gap-2.5 border-b border-line py-2 ${check.fix === null ? '' : 'lg:col-span-full'}`}
        >
          <Icon aria-hidden className={`mt-0.5 size-4 shrink-0 ${text}`} />
          <div className="flex min-w-0 grow flex-col">
            <span className="flex flex-wrap items-baseline justify-between gap-x-3">
              <span className={`font-medium ${check.verdict === 'pass' ? '' : text}`}>
                <span className="sr-only">{verdictLabel}: </span>
                {JOIN_CHECK_LABELS[check.id]}
              </span>
              <span className="text-xs text-faint">checked by the {SIDE_LABELS[check.side]}</span>
            </span>
            <span className="text-xs wrap-anywhere text-soft">
              <TextWithTimes text={check.detail} />
            </span>
            {check.fix !== null && (
              <span className="text-sm wrap-anywhere">
                <span className="font-medium">To fix: </span>
                {check.fix}
              </span>
            )}
          </div>
        </li>
      );
    })}
  </ul>
);
