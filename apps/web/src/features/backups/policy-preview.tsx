import type { BackupPolicyPreview } from '@quorate/core/api/backup-policy';
import { TimeText } from '../../components/time-text';
import { formatList, formatPlural } from '../../lib/format';
import { Notice } from '../../ui/notice';
import { TextField } from '../../ui/text-field';

/** The maximum number of backups to list by name. The rest are shown as a count. */
const MAX_LISTED_BACKUPS = 8;

type PolicyPreviewProps = {
  readonly preview: BackupPolicyPreview;
  /** The value of the confirmation field. The field is shown only if `onTyped` is set and backups would be deleted. */
  readonly typed?: string;
  readonly onTyped?: (text: string) => void;
};

/** Previews the effect of a backup policy: when the next backup runs, and which backups would be deleted. */
export const PolicyPreview = ({ preview, typed = '', onTyped }: PolicyPreviewProps) => {
  const { removed, next } = preview;
  const [nextRun] = next;
  const lastCopyCount = removed.filter(({ isLast }) => isLast).length;
  return (
    <div aria-live="polite" className="flex flex-col gap-3">
      <p>
        {nextRun === undefined ? (
          'No backups will be created automatically.'
        ) : (
          <>
            Next backup: <TimeText at={nextRun.at} />, on {nextRun.replica}.
          </>
        )}{' '}
        {removed.length === 0 && 'No backups will be deleted.'}
      </p>
      {removed.length > 0 && (
        <Notice tone="critical" title={`${formatPlural(removed.length, 'backup')} will be deleted immediately`}>
          <p>
            {lastCopyCount === 0
              ? 'A copy of each backup will remain in another location.'
              : `${lastCopyCount === removed.length ? 'The backups listed below' : `${lastCopyCount} of these backups`} will have no remaining copies.`}
          </p>
          <ul aria-label="Backups to be deleted" className="flex flex-col gap-0.5 text-xs">
            {removed.slice(0, MAX_LISTED_BACKUPS).map(({ name, from }) => (
              <li key={name} className="wrap-anywhere">
                <span className="font-mono">{name}</span> <span className="text-soft">on {formatList(from)}</span>
              </li>
            ))}
          </ul>
          {removed.length > MAX_LISTED_BACKUPS && (
            <p className="text-xs text-soft">and {removed.length - MAX_LISTED_BACKUPS} more</p>
          )}
        </Notice>
      )}
      {removed.length > 0 && onTyped && (
        <TextField
          label="Type delete to confirm"
          autoComplete="off"
          spellCheck={false}
          value={typed}
          onValue={onTyped}
        />
      )}
    </div>
  );
};
