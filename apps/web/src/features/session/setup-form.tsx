'use client';

import { parseSetupSecret } from '@quorate/core/access/secret';
import { UserNameSchema } from '@quorate/core/access/user-name';
import { useEffect, useState } from 'react';
import { DocumentLink } from '../../components/document-link';
import { FailureNotice } from '../../components/failure-notice';
import { takeFragment } from '../../lib/session/address-fragment';
import { useSession } from '../../lib/session/session-context';
import { useSubmit } from '../../lib/use-submit';
import { Button } from '../../ui/button';
import { TextField } from '../../ui/text-field';
import { GateForm, GateScreen } from './gate-screen';
import { NewPasswordFields, passwordProblem } from './new-password-fields';

/** A new cluster: whoever holds the set-up secret makes the first administrator and is signed in. */
export const SetupForm = () => {
  const session = useSession();
  const [secret, setSecret] = useState('');
  const [userName, setUserName] = useState('admin');
  const [password, setPassword] = useState({ next: '', again: '' });
  const [isChecked, setIsChecked] = useState(false);
  const form = useSubmit();
  // The printed link carries the secret behind the #, which never leaves the browser.
  useEffect(() => setSecret((typed) => takeFragment('setup') ?? typed), []);

  const secretProblem = parseSetupSecret(secret) === null ? 'The setup secret is invalid. Copy the complete secret, which starts with qrt_setup_.' : null;
  const nameProblem = UserNameSchema.safeParse(userName).success
    ? null
    : 'Use lowercase letters, digits, ".", "_", "-" or "@", and start with a letter or digit.';
  const problem = secretProblem ?? nameProblem ?? passwordProblem(password, userName);
  const setUp = (): void => {
    setIsChecked(true);
    if (problem !== null) return;
    form.submit(async () => session.accept(await session.api.session.setup.mutate({ secret: secret.trim(), userName, password: password.next })));
  };

  return (
    <GateScreen
      title="Set up Quorate"
      description="Create the first administrator account for this cluster."
      footnote={
        <p>
          The setup secret is in the file <code className="font-mono">setup-secret</code> in the data directory of the first replica (by default,{' '}
          <code className="font-mono break-all">/var/lib/quorate/setup-secret</code>). Only root can read the file. Alternatively, run{' '}
          <code className="font-mono">quorated init</code> on that host to create the administrator without the secret.{' '}
          <DocumentLink to="guides/authentication#create-the-first-administrator">Learn more</DocumentLink>
        </p>
      }
    >
      {form.failure && <FailureNotice failure={form.failure} what="Failed to create the administrator" />}
      <GateForm onSubmit={setUp}>
        <TextField
          label="Setup secret"
          hint="The secret confirms that you have root access to the first replica."
          error={isChecked ? secretProblem : null}
          mono
          type="password"
          name="setup-secret"
          autoComplete="off"
          spellCheck={false}
          required
          placeholder="qrt_setup_…"
          value={secret}
          onValue={setSecret}
        />
        <TextField
          label="Username"
          error={isChecked ? nameProblem : null}
          name="username"
          autoComplete="username"
          autoCapitalize="none"
          spellCheck={false}
          required
          value={userName}
          onValue={setUserName}
        />
        <NewPasswordFields userName={userName} value={password} onValue={setPassword} isChecked={isChecked} />
        <Button type="submit" look="primary" busy={form.isBusy}>
          Create administrator
        </Button>
      </GateForm>
    </GateScreen>
  );
};
