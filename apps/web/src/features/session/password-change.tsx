import { useState } from 'react';
import { FailureNotice } from '../../components/failure-notice';
import { FormText } from '../../components/form/fields';
import { toApiFailure } from '../../lib/api-failure';
import { useSession } from '../../lib/session/session-context';
import { createIdempotencyKeyTracker } from '../../lib/use-api-mutation';
import { useSubmit } from '../../lib/use-submit';
import { Button } from '../../ui/button';
import { GateForm } from './gate-form';
import { GateScreen } from './gate-screen';
import { NewPasswordFields } from './new-password-fields';
import { usePasswordForm } from './use-password-form';

/**
 * Forces a user with a temporary password to choose a new one. `SessionGate` shows this screen instead of the
 * dashboard.
 */
export const PasswordChange = ({ userName }: { readonly userName: string }) => {
  const session = useSession();
  const { form, control } = usePasswordForm(userName);
  const [isChanged, setIsChanged] = useState(false);
  const request = useSubmit();
  const [idempotencyKey] = useState(createIdempotencyKeyTracker);
  const signOut = useSubmit();
  const changePassword = (input: { current: string; next: string }): void => {
    setIsChanged(false);
    request.submit(async () => {
      try {
        // A second click after a lost response reuses the idempotency key, because the password may already have been
        // changed.
        await session.api.account.changePassword.mutate(input, {
          context: { idempotencyKey: idempotencyKey.getKey(input) },
        });
        idempotencyKey.recordResult(null);
      } catch (error) {
        idempotencyKey.recordResult(toApiFailure(error));
        throw error;
      }
      setIsChanged(true);
      session.accept(await session.api.session.refresh.mutate());
    });
  };
  return (
    <GateScreen
      title="Change your password"
      description={`The password for ${userName} is temporary. Choose a new password to continue.`}
    >
      {request.failure && (
        <FailureNotice
          failure={request.failure}
          errorTitle={
            isChanged
              ? 'The password was changed. Sign out, then sign in with the new password'
              : 'Failed to change the password'
          }
        />
      )}
      <GateForm form={form} onSubmit={changePassword}>
        <FormText
          control={control}
          name="current"
          label="Current password"
          type="password"
          inputName="current-password"
          autoComplete="current-password"
          required
          autoFocus
        />
        <NewPasswordFields />
        <Button type="submit" variant="primary" busy={request.isBusy}>
          Change password
        </Button>
        <Button variant="quiet" busy={signOut.isBusy} onClick={() => signOut.submit(() => session.end(false))}>
          Sign out
        </Button>
      </GateForm>
    </GateScreen>
  );
};
