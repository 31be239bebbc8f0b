'use client';

import type { RecordRestore } from '@quorate/core/api/record-restore';
import { Undo2 } from 'lucide-react';
import { FailureNotice } from '../../components/failure-notice';
import { useFrame } from '../../components/frame';
import { TimeText } from '../../components/time-text';
import { useApi } from '../../lib/api-context';
import { formatList, formatPlural } from '../../lib/format';
import { useChange } from '../../lib/use-change';
import { Button } from '../../ui/button';
import { Notice } from '../../ui/notice';
import { restoredWords } from './describe-plan';

type UndoNoticeProps = {
  readonly restore: Pick<RecordRestore, 'id' | 'written' | 'planned' | 'undoUntil'>;
  /** Of one that is over; absent: it was done just now. */
  readonly title?: string;
  readonly onUndone: () => void;
};

/** What was written, with the way back; and what became of that. */
export const UndoNotice = ({ restore, title, onUndone }: UndoNoticeProps) => {
  const { recordRestore } = useApi();
  const { refusalFor } = useFrame();
  const undo = useChange({
    run: (input: { readonly id: string; readonly skipChanged: boolean }, once) =>
      recordRestore.undo.mutate(input, once),
    onSuccess: onUndone,
  });
  const start = (skipChanged: boolean): void => undo.mutate({ id: restore.id, skipChanged });
  if (undo.isSuccess) {
    const { skipped } = undo.data;
    return (
      <Notice tone="ok" role="status" title={`Restore undone for ${formatPlural(undo.data.restore.undone, 'record')}`}>
        {skipped.length > 0 && (
          <p className="wrap-anywhere">
            {formatList(skipped.slice(0, 10))} changed after the restore and {skipped.length === 1 ? 'was' : 'were'}{' '}
            skipped.
          </p>
        )}
      </Notice>
    );
  }
  return (
    <>
      <Notice
        tone={title === undefined ? 'ok' : 'neutral'}
        {...(title === undefined ? { role: 'status' } : {})}
        title={title ?? restoredWords(restore)}
        actions={
          <Button
            size="small"
            icon={Undo2}
            busy={undo.isPending}
            disabledReason={refusalFor('admin')}
            onClick={() => start(false)}
          >
            Undo
          </Button>
        }
      >
        {restore.undoUntil !== null && (
          <p className="text-soft">
            You can undo this restore until <TimeText at={restore.undoUntil} />, here or with{' '}
            <code className="font-mono text-xs">quorate backup undo-records</code>.
          </p>
        )}
      </Notice>
      {undo.failure && (
        <FailureNotice
          failure={undo.failure}
          what="Failed to undo the restore"
          hint={undo.failure.code === 'STALE_EDIT' ? '' : null}
        />
      )}
      {undo.failure?.code === 'STALE_EDIT' && (
        <div>
          <Button busy={undo.isPending} onClick={() => start(true)}>
            Undo and skip changed records
          </Button>
        </div>
      )}
    </>
  );
};
