'use client';

import { useState } from 'react';
import { FailureNotice } from '../../components/failure-notice';
import { FormText } from '../../components/form/fields';
import { readFailure } from '../../lib/api-failure';
import { useSession } from '../../lib/session/session-context';
import { createChangeKey } from '../../lib/use-change';
import { useSubmit } from '../../lib/use-submit';
import { Button } from '../../ui/button';
import { GateForm } from './gate-form';
import { GateScreen } from './gate-screen';
import { NewPasswordFields } from './new-password-fields';
import { usePasswordForm } from './use-password-form';

/** After a reset: nothing else until the password is the user's own. */
export const PasswordChange = ({ userName }: { readonly userName: string }) => {
  const session = useSession();
  const { form, control } = usePasswordForm(userName);
  const [isChanged, setIsChanged] = useState(false);
  const request = useSubmit();
  const [key] = useState(createChangeKey);
  const leaving = useSubmit();
  const change = (input: { current: string; next: string }): void => {
    setIsChanged(false);
    request.submit(async () => {
      try {
        // A second click after a lost answer asks with the same key: the present password may be the new one by then.
        await session.api.account.changePassword.mutate(input, { context: { idempotencyKey: key.of(input) } });
        key.ended(null);
      } catch (error) {
        key.ended(readFailure(error));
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
          what={
            isChanged
              ? 'The password was changed. Sign out, then sign in with the new password'
              : 'Failed to change the password'
          }
        />
      )}
      <GateForm form={form} onSubmit={change}>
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
        <Button type="submit" look="primary" busy={request.isBusy}>
          Change password
        </Button>
        <Button look="quiet" busy={leaving.isBusy} onClick={() => leaving.submit(() => session.end(false))}>
          Sign out
        </Button>
      </GateForm>
    </GateScreen>
  );
};
