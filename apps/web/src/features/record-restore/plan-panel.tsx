import type { PlannedRecord, RecordRestorePlan } from '@quorate/core/api/record-restore';
import { TextWithTimes } from '../../components/text-with-times';
import { capitalize, formatCount, formatPlural } from '../../lib/format';
import { TONE_STYLES } from '../../ui/tone';
import { actionStyles, describePlan, describePlannedRecord } from './describe-plan';

/** The maximum number of records to list. The summary above the list counts all records. */
const MAX_LISTED_RECORDS = 100;

/** Previews a record restore, with a summary and the action for each record. */
export const PlanPanel = ({ plan }: { readonly plan: RecordRestorePlan }) => {
  const unlistedCount = plan.records.length - MAX_LISTED_RECORDS;
  return (
    <>
      <p>{describePlan(plan)}</p>
      {plan.records.length > 0 && (
        <section
          aria-label="Records to restore, scrollable"
          // biome-ignore lint/a11y/noNoninteractiveTabindex: a scrollable region must be reachable with the keyboard
          tabIndex={0}
          className="max-h-72 overflow-y-auto rounded-md border border-line focus-visible:-outline-offset-2"
        >
          <ul aria-label="Records to restore" className="divide-y divide-line">
            {plan.records.slice(0, MAX_LISTED_RECORDS).map((record) => (
              <RecordRow key={record.path} record={record} />
            ))}
          </ul>
          {unlistedCount > 0 && (
            <p className="border-t border-line px-3 py-2 text-xs text-faint">and {formatCount(unlistedCount)} more</p>
          )}
        </section>
      )}
      {plan.rejectedKinds.length > 0 && (
        <ul aria-label="Records that cannot be restored" className="flex flex-col gap-1 text-soft">
          {plan.rejectedKinds.map(({ kind, records, reason, steps }) => (
            <li key={kind}>
              <span className="font-mono text-xs">{kind}</span>: {formatPlural(records, 'record')} (
              <TextWithTimes text={reason} steps={steps} />)
            </li>
          ))}
        </ul>
      )}
    </>
  );
};

const RecordRow = ({ record }: { readonly record: PlannedRecord }) => {
  const { icon: Icon, tone, label } = actionStyles[record.action];
  const detail = describePlannedRecord(record);
  return (
    <li className="grid grid-cols-[1rem_minmax(0,1fr)_auto] items-start gap-x-2 px-3 py-2">
      <Icon aria-hidden className={`mt-0.5 size-4 ${TONE_STYLES[tone].text}`} />
      <span className="flex min-w-0 flex-col">
        <span className="font-mono text-xs leading-5 wrap-anywhere">{record.path}</span>
        {detail !== null && (
          <span className="text-xs text-soft wrap-anywhere">
            <TextWithTimes text={detail} steps={record.steps} />
          </span>
        )}
        {record.warning !== undefined && (
          <span className={`text-xs wrap-anywhere ${TONE_STYLES.warning.text}`}>{capitalize(record.warning)}.</span>
        )}
      </span>
      <span className={`text-xs leading-5 ${TONE_STYLES[tone].text}`}>{label}</span>
    </li>
  );
};
