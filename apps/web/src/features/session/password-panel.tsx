import { FailureNotice } from '../../components/failure-notice';
import { FormText } from '../../components/form/fields';
import { Form } from '../../components/form/form';
import type { SessionUser } from '../../lib/session/session';
import { useSession } from '../../lib/session/session-context';
import { useApiMutation } from '../../lib/use-api-mutation';
import { Button } from '../../ui/button';
import { Notice } from '../../ui/notice';
import { Panel } from '../../ui/panel';
import { NewPasswordFields } from './new-password-fields';
import { usePasswordForm } from './use-password-form';

type PasswordPanelProps = { readonly user: SessionUser; readonly disabledReason: string | null };

/** Changes the current user's password, which also revokes the user's other sessions. */
export const PasswordPanel = ({ user, disabledReason }: PasswordPanelProps) => {
  const session = useSession();
  const { form, control } = usePasswordForm(user.userName);
  const mutation = useApiMutation({
    run: (input: { current: string; next: string }, idempotency) =>
      session.api.account.changePassword.mutate(input, idempotency),
    onSuccess: () => form.reset(),
  });
  return (
    <Panel title="Password">
      <Form
        form={form}
        className="flex max-w-md flex-col gap-4"
        isBlocked={disabledReason !== null || mutation.isPending}
        onSubmit={(input) => mutation.mutate(input)}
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
          <Button type="submit" variant="primary" disabledReason={disabledReason} busy={mutation.isPending}>
            Change password
          </Button>
        </div>
        {mutation.isSuccess && <Notice tone="ok" role="status" title="Your password was changed" />}
        {mutation.failure && <FailureNotice failure={mutation.failure} errorTitle="Failed to change the password" />}
      </Form>
    </Panel>
  );
};
