import type { Recovery } from '@quorate/core/api/recovery';
import { CircleCheck, LoaderCircle } from 'lucide-react';
import { TimeText } from '../../components/time-text';
import { beginSentence } from '../../lib/format';

type RecoveryProgressProps = { readonly recovery: Recovery; readonly name: string; readonly isAway: boolean };

/** Each step as the replica wrote it down, and that it is away where it is. */
export const RecoveryProgress = ({ recovery, name, isAway }: RecoveryProgressProps) => {
  const isOver = recovery.outcome !== 'open';
  return (
    <>
      <ol aria-label="Recovery steps" className="flex flex-col gap-1.5">
        {recovery.steps.map(({ at, text }, index) => (
          <li key={`${at}-${text}`} className="flex items-start gap-2">
            {isOver || index < recovery.steps.length - 1 ? (
              <CircleCheck aria-hidden className="mt-0.5 size-4 shrink-0 text-ok" />
            ) : (
              <LoaderCircle aria-hidden className="mt-0.5 size-4 shrink-0 text-accent motion-safe:animate-spin" />
            )}
            <span className="min-w-0 grow wrap-anywhere">{beginSentence(text)}</span>
            <span className="text-xs text-faint">
              <TimeText at={at} />
            </span>
          </li>
        ))}
      </ol>
      <p role="status" className="text-soft">
        {!isOver && isAway ? `${name} is restarting. The dashboard will reconnect automatically.` : ''}
      </p>
    </>
  );
};
