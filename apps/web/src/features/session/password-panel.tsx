'use client';

import { useState } from 'react';
import { FailureNotice } from '../../components/failure-notice';
import type { SessionUser } from '../../lib/session/session';
import { useSession } from '../../lib/session/session-context';
import { useChange } from '../../lib/use-change';
import { Button } from '../../ui/button';
import { Notice } from '../../ui/notice';
import { Panel } from '../../ui/panel';
import { TextField } from '../../ui/text-field';
import { NewPasswordFields, passwordProblem } from './new-password-fields';

type PasswordPanelProps = { readonly user: SessionUser; readonly refusal: string | null };

/** Another password for the reader; all other sessions of theirs end. */
export const PasswordPanel = ({ user, refusal }: PasswordPanelProps) => {
  const session = useSession();
  const [current, setCurrent] = useState('');
  const [password, setPassword] = useState({ next: '', again: '' });
  const [isChecked, setIsChecked] = useState(false);
  const change = useChange({
    run: (input: { current: string; next: string }, once) => session.api.account.changePassword.mutate(input, once),
    onSuccess: () => {
      setCurrent('');
      setPassword({ next: '', again: '' });
      setIsChecked(false);
    },
  });
  const submit = (): void => {
    setIsChecked(true);
    if (refusal === null && !change.isPending && passwordProblem(password, user.userName) === null) change.mutate({ current, next: password.next });
  };
  return (
    <Panel title="Password">
      <form
        className="flex max-w-md flex-col gap-4"
        onSubmit={(event) => {
          event.preventDefault();
          submit();
        }}
      >
        <input type="text" name="username" autoComplete="username" value={user.userName} readOnly hidden />
        <TextField
          label="Current password"
          type="password"
          name="current-password"
          autoComplete="current-password"
          required
          value={current}
          onValue={setCurrent}
        />
        <NewPasswordFields userName={user.userName} value={password} onValue={setPassword} isChecked={isChecked} />
        <p className="text-xs text-faint">Changing your password revokes all of your other sessions and deletes your passkeys.</p>
        <div>
          <Button type="submit" look="primary" disabledReason={refusal} busy={change.isPending}>
            Change password
          </Button>
        </div>
        {change.isSuccess && <Notice tone="ok" role="status" title="Your password was changed" />}
        {change.failure && <FailureNotice failure={change.failure} what="Failed to change the password" />}
      </form>
    </Panel>
  );
};
