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
  /** The text that the user must type to confirm, or null if a click is enough. */
  readonly name: string | null;
  readonly verb: string;
  /** The label of the dismiss button. Override it when "Cancel" could be mistaken for the action itself. */
  readonly cancelLabel?: string;
  readonly icon: LucideIcon;
  /** Use `primary` for an action that is not destructive. */
  readonly variant?: 'danger' | 'primary';
  /** Why the action is unavailable, or null if it is available. */
  readonly disabledReason: string | null;
  readonly busy: boolean;
  readonly failure: ApiFailure | null;
  /** The title of the error notice, such as "Failed to remove the user". */
  readonly errorTitle: string;
  readonly onConfirm: () => void;
  readonly onClose: () => void;
  /** Describes the effect of the action. */
  readonly children: ReactNode;
};

/** Asks the user to confirm an irreversible action, optionally by typing the resource's name. */
export const ConfirmDialog = ({
  title,
  name,
  verb,
  cancelLabel = 'Cancel',
  icon,
  variant = 'danger',
  disabledReason,
  busy,
  failure,
  errorTitle,
  onConfirm,
  onClose,
  children,
}: ConfirmDialogProps) => {
  const [typed, setTyped] = useState('');
  const reason = disabledReason ?? (name === null || typed.trim() === name ? null : `Type ${name} to confirm.`);
  return (
    <Dialog
      open
      alert
      onClose={onClose}
      title={title}
      footer={
        <>
          <Button onClick={onClose}>{cancelLabel}</Button>
          <Button variant={variant} icon={icon} disabledReason={reason} busy={busy} onClick={onConfirm}>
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
      {failure && <FailureNotice failure={failure} errorTitle={errorTitle} />}
    </Dialog>
  );
};
