'use client';

import type { LucideIcon } from 'lucide-react';
import { type ReactNode, useState } from 'react';
import type { ApiFailure } from '../lib/api-failure';
import { Button } from '../ui/button';
import { Dialog } from '../ui/dialog';
import { TextField } from '../ui/text-field';
import { FailureNotice } from './failure-notice';

type ConfirmDialogProps = {
  readonly title: string;
  /** What has to be typed; null: a click is enough. */
  readonly name: string | null;
  readonly verb: string;
  /** What the way out is called, where "Cancel" could be taken for the deed. */
  readonly wayOut?: string;
  readonly icon: LucideIcon;
  /** `primary` where nothing is lost. */
  readonly look?: 'danger' | 'primary';
  /** Why it cannot be done now; null when it can. */
  readonly refusal: string | null;
  readonly busy: boolean;
  readonly failure: ApiFailure | null;
  /** What did not happen, when it failed: "The user was not removed". */
  readonly what: string;
  readonly onConfirm: () => void;
  readonly onClose: () => void;
  /** What will happen. */
  readonly children: ReactNode;
};

/** Asks before something that cannot be taken back: says what will happen, and wants the name typed. */
export const ConfirmDialog = ({
  title,
  name,
  verb,
  wayOut = 'Cancel',
  icon,
  look = 'danger',
  refusal,
  busy,
  failure,
  what,
  onConfirm,
  onClose,
  children,
}: ConfirmDialogProps) => {
  const [typed, setTyped] = useState('');
  const reason = refusal ?? (name === null || typed.trim() === name ? null : `Type ${name} to confirm.`);
  return (
    <Dialog
      open
      alert
      onClose={onClose}
      title={title}
      footer={
        <>
          <Button onClick={onClose}>{wayOut}</Button>
          <Button look={look} icon={icon} disabledReason={reason} busy={busy} onClick={onConfirm}>
            {verb}
          </Button>
        </>
      }
    >
      {children}
      {name !== null && (
        <form
          onSubmit={(event) => {
            event.preventDefault();
            if (reason === null && !busy) onConfirm();
          }}
        >
          <TextField
            label={
              <>
                Type <code className="rounded-sm bg-raised px-1 font-mono text-xs wrap-anywhere">{name}</code> to
                confirm
              </>
            }
            mono
            autoComplete="off"
            spellCheck={false}
            value={typed}
            onValue={setTyped}
          />
        </form>
      )}
      {failure && <FailureNotice failure={failure} what={what} />}
    </Dialog>
  );
};
