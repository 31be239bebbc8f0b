'use client';

import { useState } from 'react';
import { FailureNotice } from '../../components/failure-notice';
import { readFailure } from '../../lib/api-failure';
import { useSession } from '../../lib/session/session-context';
import { createChangeKey } from '../../lib/use-change';
import { useSubmit } from '../../lib/use-submit';
import { Button } from '../../ui/button';
import { TextField } from '../../ui/text-field';
import { GateForm, GateScreen } from './gate-screen';
import { NewPasswordFields, passwordProblem } from './new-password-fields';

/** After a reset: nothing else until the password is the user's own. */
export const PasswordChange = ({ userName }: { readonly userName: string }) => {
  const session = useSession();
  const [current, setCurrent] = useState('');
  const [password, setPassword] = useState({ next: '', again: '' });
  const [isChecked, setIsChecked] = useState(false);
  const [isChanged, setIsChanged] = useState(false);
  const form = useSubmit();
  const [key] = useState(createChangeKey);
  const leaving = useSubmit();
  const change = (): void => {
    setIsChecked(true);
    if (passwordProblem(password, userName) !== null) return;
    setIsChanged(false);
    form.submit(async () => {
      const input = { current, next: password.next };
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
    <GateScreen title="Change your password" description={`The password for ${userName} is temporary. Choose a new password to continue.`}>
      {form.failure && (
        <FailureNotice
          failure={form.failure}
          what={isChanged ? 'The password was changed. Sign out, then sign in with the new password' : 'Failed to change the password'}
        />
      )}
      <GateForm onSubmit={change}>
        <TextField
          label="Current password"
          type="password"
          name="current-password"
          autoComplete="current-password"
          required
          autoFocus
          value={current}
          onValue={setCurrent}
        />
        <NewPasswordFields userName={userName} value={password} onValue={setPassword} isChecked={isChecked} />
        <Button type="submit" look="primary" busy={form.isBusy}>
          Change password
        </Button>
        <Button look="quiet" busy={leaving.isBusy} onClick={() => leaving.submit(() => session.end(false))}>
          Sign out
        </Button>
      </GateForm>
    </GateScreen>
  );
};
