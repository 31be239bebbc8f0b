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
      <Notice tone="critical" role="alert" title="The restore cannot start because some checks failed">
        <p>No data has been changed. Fix the problems below, then click “Check again”.</p>
      </Notice>
    )}
    <p>
      The data on {formatList(plan.replicas)} will be replaced with the backup from <TimeText at={plan.takenAt} />
      {plan.revision === null ? '' : `, revision ${plan.revision}`} ({formatBytes(plan.sizeBytes)} on{' '}
      {formatPlural(plan.replicas.length, 'replica')}).
    </p>
    <RestoreChecks checks={plan.checks} />
    <RestoreChanges plan={plan} />
    <ul aria-label="Consequences" className="flex list-disc flex-col gap-1 pl-5">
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
  if (plan.changes.length === 0)
    return (
      <p className="text-soft">
        The records in this backup have not been counted. Verify the backup to see which records would be lost.
      </p>
    );
  if (changing.length === 0)
    return <p className="text-soft">The restore would not add, change or delete any records.</p>;
  return (
    <div className="flex flex-col gap-1">
      <div className="rounded-xl border border-line">
        <Table
          label="Changes by record type"
          head={
            <>
              <Head>Type</Head>
              <Head align="right">Lost</Head>
              <Head align="right">Recovered</Head>
              <Head align="right">Current</Head>
              <Head align="right">After restore</Head>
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
        Records that were created or modified after the backup count as lost. Records that were deleted after the backup
        count as recovered.
        {same > 0 && ` ${formatPlural(same, 'other record type')} ${same === 1 ? 'is' : 'are'} unchanged.`}
      </p>
    </div>
  );
};

const figure = (count: number | null): string => (count === null ? 'Unknown' : formatCount(count));
