import type { RecordRestore } from '@quorate/core/api/record-restore';
import { Undo2 } from 'lucide-react';
import { FailureNotice } from '../../components/failure-notice';
import { usePageContext } from '../../components/page-context';
import { TimeText } from '../../components/time-text';
import { useApi } from '../../lib/api-context';
import { formatList, formatPlural } from '../../lib/format';
import { useApiMutation } from '../../lib/use-api-mutation';
import { Button } from '../../ui/button';
import { Notice } from '../../ui/notice';
import { describeRestoredCount } from './describe-plan';

type UndoNoticeProps = {
  readonly restore: Pick<RecordRestore, 'id' | 'written' | 'planned' | 'undoUntil'>;
  /** The title for a past restore. It is omitted for a restore that has just finished. */
  readonly title?: string;
  readonly onUndone: () => void;
};

/** Shows the result of a record restore with an Undo button, and then the result of the undo. */
export const UndoNotice = ({ restore, title, onUndone }: UndoNoticeProps) => {
  const { recordRestore } = useApi();
  const { disabledReasonFor } = usePageContext();
  const undo = useApiMutation({
    run: recordRestore.undo.mutate,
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
        title={title ?? describeRestoredCount(restore)}
        actions={
          <Button
            size="small"
            icon={Undo2}
            busy={undo.isPending}
            disabledReason={disabledReasonFor('admin')}
            onClick={() => start(false)}
          >
            Undo
          </Button>
        }
      >
        {restore.undoUntil !== null && (
          <p className="text-soft">
            You can undo this restore until <TimeText at={restore.undoUntil} />.
          </p>
        )}
      </Notice>
      {undo.failure && (
        <FailureNotice
          failure={undo.failure}
          errorTitle="Failed to undo the restore"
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
