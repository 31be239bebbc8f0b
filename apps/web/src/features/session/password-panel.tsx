'use client';

import { FailureNotice } from '../../components/failure-notice';
import { FormText } from '../../components/form/fields';
import { Form } from '../../components/form/form';
import type { SessionUser } from '../../lib/session/session';
import { useSession } from '../../lib/session/session-context';
import { useChange } from '../../lib/use-change';
import { Button } from '../../ui/button';
import { Notice } from '../../ui/notice';
import { Panel } from '../../ui/panel';
import { NewPasswordFields } from './new-password-fields';
import { usePasswordForm } from './use-password-form';

type PasswordPanelProps = { readonly user: SessionUser; readonly refusal: string | null };

/** Another password for the reader; all other sessions of theirs end. */
export const PasswordPanel = ({ user, refusal }: PasswordPanelProps) => {
  const session = useSession();
  const { form, control } = usePasswordForm(user.userName);
  const change = useChange({
    run: (input: { current: string; next: string }, once) => session.api.account.changePassword.mutate(input, once),
    onSuccess: () => form.reset(),
  });
  return (
    <Panel title="Password">
      <Form
        form={form}
        className="flex max-w-md flex-col gap-4"
        isBlocked={refusal !== null || change.isPending}
        onSubmit={(input) => change.mutate(input)}
      >
        <input type="text" name="username" autoComplete="username" value={user.userName} readOnly hidden />
        <FormText
          control={control}
          name="current"
          label="Current password"
          type="password"
          inputName="current-password"
          autoComplete="current-password"
          required
        />
        <NewPasswordFields />
        <p className="text-xs text-faint">
          Changing your password revokes all of your other sessions and deletes your passkeys.
        </p>
        <div>
          <Button type="submit" look="primary" disabledReason={refusal} busy={change.isPending}>
            Change password
          </Button>
        </div>
        {change.isSuccess && <Notice tone="ok" role="status" title="Your password was changed" />}
        {change.failure && <FailureNotice failure={change.failure} what="Failed to change the password" />}
      </Form>
    </Panel>
  );
};
