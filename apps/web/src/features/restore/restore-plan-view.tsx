import type { RestorePlan } from '@quorate/core/api/restore';
import { TextWithTimes } from '../../components/text-with-times';
import { TimeText } from '../../components/time-text';
import { capitalise, formatBytes, formatCount, formatList, formatPlural } from '../../lib/format';
import { Notice } from '../../ui/notice';
import { Cell, Head, RowHead, Table } from '../../ui/table';
import { type Tone, toneLooks } from '../../ui/tone';
import { changingKinds, nameCheck, sortFindings } from './describe-restore';

/** What a restore would do: the checks, what would be lost, and what will be true afterwards. */
export const RestorePlanView = ({ plan }: { readonly plan: RestorePlan }) => (
  <>
    {!plan.isAllowed && (
      <Notice tone="critical" role="alert" title="This restore is refused until the failed checks are fixed">
        <p>Nothing has changed. Put it right, then check again.</p>
      </Notice>
    )}
    <p>
      The state of {formatList(plan.replicas)} becomes that of <TimeText at={plan.takenAt} />
      {plan.revision === null ? '' : `, revision ${plan.revision}`} ({formatBytes(plan.sizeBytes)} on {formatPlural(plan.replicas.length, 'replica')}).
    </p>
    <RestoreChecks checks={plan.checks} />
    <RestoreChanges plan={plan} />
    <ul aria-label="What will happen" className="flex list-disc flex-col gap-1 pl-5">
      {plan.consequences.map((consequence) => (
        <li key={consequence}>{consequence}</li>
      ))}
    </ul>
  </>
);

const looks = {
  passed: { tone: 'ok', word: 'Passed' },
  warning: { tone: 'warning', word: 'Warning' },
  failed: { tone: 'critical', word: 'Failed' },
} as const satisfies Record<RestorePlan['checks'][number]['outcome'], { readonly tone: Tone; readonly word: string }>;

/** What was found of the snapshot and of each replica, what needs attention first, each with what mends it. */
const RestoreChecks = ({ checks }: Pick<RestorePlan, 'checks'>) => (
  <ul aria-label="Checks" className="flex flex-col divide-y divide-line border-y border-line">
    {sortFindings(checks).map((check) => {
      const { tone, word } = looks[check.outcome];
      const { icon: Icon, text } = toneLooks[tone];
      const name = nameCheck(check);
      return (
        <li key={`${check.check} ${name} ${check.detail}`} className="flex items-start gap-2.5 py-2">
          <Icon aria-hidden className={`mt-0.5 size-4 shrink-0 ${text}`} />
          <div className="flex min-w-0 grow flex-col">
            <span className={`font-medium ${check.outcome === 'passed' ? '' : text}`}>
              <span className="sr-only">{word}: </span>
              {name}
            </span>
            <span className="text-xs wrap-anywhere text-soft">
              <TextWithTimes text={`${capitalise(check.detail)}.`} />
            </span>
            {check.outcome === 'failed' && check.fix !== null && (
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

/** What would be lost and what would come back, by kind of record. */
const RestoreChanges = ({ plan }: { readonly plan: RestorePlan }) => {
  const changing = changingKinds(plan);
  const same = plan.changes.length - changing.length;
  if (plan.changes.length === 0) return <p className="text-soft">What is in the snapshot was not counted: verify it, to see what would be lost.</p>;
  if (changing.length === 0) return <p className="text-soft">No record would be lost, and none would come back.</p>;
  return (
    <div className="flex flex-col gap-1">
      <div className="rounded-xl border border-line">
        <Table
          label="What changes"
          head={
            <>
              <Head>Kind</Head>
              <Head align="right">Lost</Head>
              <Head align="right">Returns</Head>
              <Head align="right">Now</Head>
              <Head align="right">Then</Head>
            </>
          }
        >
          {changing.map(({ kind, lost, returning, now, inSnapshot }) => (
            <tr key={kind}>
              <RowHead>{kind}</RowHead>
              <Cell align="right">{figure(lost)}</Cell>
              <Cell align="right">{figure(returning)}</Cell>
              <Cell align="right">{formatCount(now)}</Cell>
              <Cell align="right">{formatCount(inSnapshot)}</Cell>
            </tr>
          ))}
        </Table>
      </div>
      <p className="text-xs text-faint">
        Lost: made or changed since the snapshot. Returns: deleted since.
        {same > 0 && ` ${formatPlural(same, 'other kind')} ${same === 1 ? 'stays' : 'stay'} as ${same === 1 ? 'it is' : 'they are'}.`}
      </p>
    </div>
  );
};

const figure = (count: number | null): string => (count === null ? 'not known' : formatCount(count));
