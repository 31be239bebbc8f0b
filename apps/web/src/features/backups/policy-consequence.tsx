'use client';

import type { BackupPolicyPreview } from '@quorate/core/api/backup-policy';
import { TimeText } from '../../components/time-text';
import { formatList, formatPlural } from '../../lib/format';
import { Notice } from '../../ui/notice';
import { TextField } from '../../ui/text-field';

/** Names that are shown; the rest is counted. */
const SHOWN = 8;

type PolicyConsequenceProps = {
  readonly preview: BackupPolicyPreview;
  /** Where it is confirmed beside what it deletes. */
  readonly typed?: string;
  readonly onTyped?: (text: string) => void;
};

/** What a policy would do: when the next snapshot comes, and which would be deleted. */
export const PolicyConsequence = ({ preview, typed = '', onTyped }: PolicyConsequenceProps) => {
  const { removed, next } = preview;
  const [first] = next;
  const lost = removed.filter(({ isLast }) => isLast).length;
  return (
    <div aria-live="polite" className="flex flex-col gap-3">
      <p>
        {first === undefined ? (
          'No backups will be created automatically.'
        ) : (
          <>
            Next backup: <TimeText at={first.at} />, on {first.replica}.
          </>
        )}{' '}
        {removed.length === 0 && 'No backups will be deleted.'}
      </p>
      {removed.length > 0 && (
        <Notice tone="critical" title={`${formatPlural(removed.length, 'backup')} will be deleted immediately`}>
          <p>
            {lost === 0
              ? 'A copy of each backup will remain in another location.'
              : `${lost === removed.length ? 'The backups listed below' : `${lost} of these backups`} will have no remaining copies.`}
          </p>
          <ul aria-label="Backups to be deleted" className="flex flex-col gap-0.5 text-xs">
            {removed.slice(0, SHOWN).map(({ name, from }) => (
              <li key={name} className="wrap-anywhere">
                <span className="font-mono">{name}</span> <span className="text-soft">on {formatList(from)}</span>
              </li>
            ))}
          </ul>
          {removed.length > SHOWN && <p className="text-xs text-soft">and {removed.length - SHOWN} more</p>}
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
