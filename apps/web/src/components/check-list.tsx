import type { JoinCheck } from '@quorate/core/join/saga';
import type { Tone } from '../ui/tone';
import { toneLooks } from '../ui/tone';
import { checkWords, sortChecks } from './check-words';
import { TextWithTimes } from './text-with-times';

type CheckListProps = {
  /** Names the list: "Checks of the host". */ readonly label: string;
  readonly checks: readonly JoinCheck[];
};

const sides = { cluster: 'cluster', joiner: 'host' } as const satisfies Record<JoinCheck['side'], string>;
const verdicts = {
  pass: { tone: 'ok', word: 'Passed' },
  warn: { tone: 'warning', word: 'Warning' },
  fail: { tone: 'critical', word: 'Failed' },
} as const satisfies Record<JoinCheck['verdict'], { readonly tone: Tone; readonly word: string }>;

/** What the preflight of a join found on either side, what needs attention first, each with what mends it. */
export const CheckList = ({ label, checks }: CheckListProps) => (
  <ul aria-label={label} className="grid grid-cols-1 gap-x-6 lg:grid-cols-2 wide:grid-cols-3">
    {sortChecks(checks).map((check) => {
      const { tone, word } = verdicts[check.verdict];
      const { icon: Icon, text } = toneLooks[tone];
      return (
        <li
          key={`${check.side}-${check.id}`}
          className={`flex items-start gap-2.5 border-b border-line py-2 ${check.fix === null ? '' : 'lg:col-span-full'}`}
        >
          <Icon aria-hidden className={`mt-0.5 size-4 shrink-0 ${text}`} />
          <div className="flex min-w-0 grow flex-col">
            <span className="flex flex-wrap items-baseline justify-between gap-x-3">
              <span className={`font-medium ${check.verdict === 'pass' ? '' : text}`}>
                <span className="sr-only">{word}: </span>
                {checkWords[check.id]}
              </span>
              <span className="text-xs text-faint">checked by the {sides[check.side]}</span>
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
