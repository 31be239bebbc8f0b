import type { PlannedRecord, RecordRestorePlan } from '@quorate/core/api/record-restore';
import { formatCount, formatPlural } from '../../lib/format';
import { toneLooks } from '../../ui/tone';
import { actionLooks, planWords, recordWords } from './describe-plan';

/** Records named one by one; the sums above them count all. */
const SHOWN = 100;

/** What would happen, record by record. */
export const PlanPanel = ({ plan }: { readonly plan: RecordRestorePlan }) => {
  const more = plan.records.length - SHOWN;
  return (
    <>
      <p>{planWords(plan)}</p>
      {plan.records.length > 0 && (
        <section
          aria-label="Records to restore, scrollable"
          // biome-ignore lint/a11y/noNoninteractiveTabindex: a region that scrolls must be reachable with the keyboard
          tabIndex={0}
          className="max-h-72 overflow-y-auto rounded-md border border-line focus-visible:-outline-offset-2"
        >
          <ul aria-label="Records to restore" className="divide-y divide-line">
            {plan.records.slice(0, SHOWN).map((record) => (
              <RecordRow key={record.path} record={record} />
            ))}
          </ul>
          {more > 0 && (
            <p className="border-t border-line px-3 py-2 text-xs text-faint">and {formatCount(more)} more</p>
          )}
        </section>
      )}
      {plan.refusedKinds.length > 0 && (
        <ul aria-label="Records that cannot be restored" className="flex flex-col gap-1 text-soft">
          {plan.refusedKinds.map(({ kind, records, reason }) => (
            <li key={kind}>
              <span className="font-mono text-xs">{kind}</span>: {formatPlural(records, 'record')} ({reason})
            </li>
          ))}
        </ul>
      )}
    </>
  );
};

const RecordRow = ({ record }: { readonly record: PlannedRecord }) => {
  const { icon: Icon, tone, words } = actionLooks[record.action];
  const detail = recordWords(record);
  return (
    <li className="grid grid-cols-[1rem_minmax(0,1fr)_auto] items-start gap-x-2 px-3 py-2">
      <Icon aria-hidden className={`mt-0.5 size-4 ${toneLooks[tone].text}`} />
      <span className="flex min-w-0 flex-col">
        <span className="font-mono text-xs leading-5 wrap-anywhere">{record.path}</span>
        {detail !== null && <span className="text-xs text-soft wrap-anywhere">{detail}</span>}
      </span>
      <span className={`text-xs leading-5 ${toneLooks[tone].text}`}>{words}</span>
    </li>
  );
};
