import type { JoinCheck } from '@quorate/core/cluster/join-saga';
import type { Check } from '@quorate/core/plans/check';
import { capitalizeSentence } from '../lib/format';
import { TONE_STYLES, type Tone } from '../ui/tone';
import { JOIN_CHECK_TITLES, sortChecks } from './describe-checks';
import { TextWithTimes } from './text-with-times';

type CheckListProps<T extends Check> = {
  /** The accessible name of the list. */
  readonly label: string;
  readonly checks: readonly T[];
  /** The title for each check ID. A check without a title shows only its detail. */
  readonly titles?: Readonly<Record<string, string>>;
  /** Returns the note at the right of a check. The default is the check's host. */
  readonly getNote?: (check: T) => string | undefined;
};

const VERDICT_STYLES = {
  pass: { tone: 'ok', label: 'Passed' },
  warn: { tone: 'warning', label: 'Warning' },
  fail: { tone: 'critical', label: 'Failed' },
} as const satisfies Record<Check['verdict'], { readonly tone: Tone; readonly label: string }>;

/** Lists the checks of a plan, with failures and warnings first and the suggested fix for each. */
export const CheckList = <T extends Check>({
  label,
  checks,
  titles = {},
  getNote = ({ host }) => host,
}: CheckListProps<T>) => (
  <ul aria-label={label} className="grid grid-cols-[repeat(auto-fill,minmax(min(100%,22rem),1fr))] gap-x-6">
    {sortChecks(checks).map((check) => {
      const { tone, label: verdictLabel } = VERDICT_STYLES[check.verdict];
      const { icon: Icon, text } = TONE_STYLES[tone];
      const title = titles[check.id];
      const note = getNote(check);
      const detail = <TextWithTimes text={capitalizeSentence(check.detail)} steps={check.steps} />;
      return (
        <li
          key={`${check.id} ${note} ${check.detail}`}
          className={`flex items-start gap-2.5 border-b border-line py-2 ${check.verdict === 'pass' ? '' : 'col-span-full'}`}
        >
          <Icon aria-hidden className={`mt-0.5 size-4 shrink-0 ${text}`} />
          <div className="flex min-w-0 grow flex-col wrap-anywhere">
            <span className="flex flex-wrap items-baseline justify-between gap-x-3">
              <span className={title === undefined ? '' : `font-medium ${check.verdict === 'pass' ? '' : text}`}>
                <span className="sr-only">{verdictLabel}: </span>
                {title ?? detail}
              </span>
              {note !== undefined && <span className="text-xs text-faint">{note}</span>}
            </span>
            {title !== undefined && <span className="text-xs text-soft">{detail}</span>}
            {check.fix !== null && (
              <span className="text-sm">
                <span className="font-medium">To fix: </span>
                <TextWithTimes text={check.fix} steps={check.steps} />
              </span>
            )}
          </div>
        </li>
      );
    })}
  </ul>
);

/** Lists the preflight checks of a join, and says for each whether the cluster or the joining host ran it. */
export const JoinCheckList = (props: Pick<CheckListProps<JoinCheck>, 'label' | 'checks'>) => (
  <CheckList
    {...props}
    titles={JOIN_CHECK_TITLES}
    getNote={({ side }) => `checked by the ${side === 'cluster' ? 'cluster' : 'host'}`}
  />
);
