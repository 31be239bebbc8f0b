import type { Recovery } from '@quorate/core/api/recovery';
import { CircleCheck, LoaderCircle } from 'lucide-react';
import { TimeText } from '../../components/time-text';
import { capitalizeSentence } from '../../lib/format';

type RecoveryProgressProps = { readonly recovery: Recovery; readonly name: string; readonly isUnreachable: boolean };

/** Lists the steps that the replica has logged during a quorum recovery, and says when the replica is restarting. */
export const RecoveryProgress = ({ recovery, name, isUnreachable }: RecoveryProgressProps) => {
  const isFinished = recovery.outcome !== 'open';
  return (
    <>
      <ol aria-label="Recovery steps" className="flex flex-col gap-1.5">
        {recovery.steps.map(({ at, text }, index) => (
          <li key={`${at}-${text}`} className="flex items-start gap-2">
            {isFinished || index < recovery.steps.length - 1 ? (
              <CircleCheck aria-hidden className="mt-0.5 size-4 shrink-0 text-ok" />
            ) : (
              <LoaderCircle aria-hidden className="mt-0.5 size-4 shrink-0 text-accent motion-safe:animate-spin" />
            )}
            <span className="min-w-0 grow wrap-anywhere">{capitalizeSentence(text)}</span>
            <span className="text-xs text-faint">
              <TimeText at={at} />
            </span>
          </li>
        ))}
      </ol>
      <p role="status" className="text-soft">
        {!isFinished && isUnreachable ? `${name} is restarting. The dashboard will reconnect automatically.` : ''}
      </p>
    </>
  );
};
