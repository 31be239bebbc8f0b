import type { AccessRule } from '@quorate/core/access/role';
import type { LucideIcon } from 'lucide-react';
import { type ComponentProps, type ReactNode, useState } from 'react';
import { useProject } from '../lib/project-context';
import { Button } from '../ui/button';
import { Dialog } from '../ui/dialog';
import { TextField } from '../ui/text-field';
import { useRuleDisabledReason } from './page-context';

/** The props that `ConfirmDialog` and `FormDialog` share. */
export type ActionProps = Omit<ComponentProps<typeof Dialog>, 'open' | 'footer'> & {
  /** The label of the button that performs the action. */
  readonly verb: string;
  readonly icon?: LucideIcon;
  /** The label of the dismiss button. Override it when "Cancel" could be mistaken for the action itself. */
  readonly cancelLabel?: string;
  /** Further buttons, which are shown between the dismiss button and the action. */
  readonly extraButtons?: ReactNode;
  /**
   * The role that the action requires. `developer` refers to the current project. A rule also disables the action
   * without quorum, and requires an `AppFrame`. Null checks nothing.
   */
  readonly rule?: AccessRule | 'developer' | null;
  /** Any other reason why the action is unavailable, or null if there is none. */
  readonly disabledReason?: string | null;
};

type ActionDialogProps = ActionProps & {
  /** The text that the user must type to confirm, or null if a click is enough. */
  readonly name?: string | null;
  readonly variant: 'danger' | 'primary';
  readonly busy?: boolean;
  /** The function that the button calls, or the ID of the form that it submits. */
  readonly action: (() => void) | { readonly formId: string };
  /** The error notice, which is shown last. */
  readonly notice?: ReactNode;
};

/** The layout of `ConfirmDialog` and `FormDialog`. Use it directly only for a step that sends no request itself. */
export const ActionDialog = ({
  verb,
  icon,
  cancelLabel = 'Cancel',
  extraButtons,
  rule = null,
  disabledReason = null,
  name = null,
  variant,
  busy = false,
  action,
  notice,
  children,
  ...dialog
}: ActionDialogProps) => {
  const [typed, setTyped] = useState('');
  const reason =
    useRuleDisabledReason(rule, useProject()) ??
    disabledReason ??
    (name === null || typed.trim() === name ? null : `Type ${name} to confirm.`);
  const trigger = typeof action === 'function' ? { onClick: action } : { type: 'submit' as const, form: action.formId };
  const footer = (
    <>
      <Button onClick={dialog.onClose}>{cancelLabel}</Button>
      {extraButtons}
      <Button variant={variant} icon={icon} disabledReason={reason} busy={busy} {...trigger}>
        {verb}
      </Button>
    </>
  );
  return (
    <Dialog open footer={footer} {...dialog}>
      {children}
      {name !== null && (
        <form
          onSubmit={(event) => {
            event.preventDefault();
            if (reason === null && !busy) trigger.onClick?.();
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
      {notice}
    </Dialog>
  );
};
