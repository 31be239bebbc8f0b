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

  const secretProblem = parseSetupSecret(secret) === null ? 'This is not a set-up secret: one starts with qrt_setup_. Copy it again, whole.' : null;
  const nameProblem = UserNameSchema.safeParse(userName).success ? null : 'Lower-case letters, digits, ".", "_", "-" or "@"; it begins with a letter or digit.';
  const problem = secretProblem ?? nameProblem ?? passwordProblem(password, userName);
  const setUp = (): void => {
    setIsChecked(true);
    if (problem !== null) return;
    form.submit(async () => session.accept(await session.api.session.setup.mutate({ secret: secret.trim(), userName, password: password.next })));
  };

  return (
    <GateScreen
      title="Set up Quorate"
      description="This cluster has no administrator yet. Make the first one."
      footnote={
        <p>
          The secret is in the file <code className="font-mono">setup-secret</code> in the data directory of the first replica, by default{' '}
          <code className="font-mono break-all">/var/lib/quorate/setup-secret</code>, readable by root only. On the host itself{' '}
          <code className="font-mono">quorated init</code> does the same without it.{' '}
          <DocumentLink to="guides/authentication#the-first-administrator">More</DocumentLink>
        </p>
      }
    >
      {form.failure && <FailureNotice failure={form.failure} what="The cluster was not set up" />}
      <GateForm onSubmit={setUp}>
        <TextField
          label="Set-up secret"
          hint="Shows that you may: only root on the first replica can read it."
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
          label="User name"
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
          Make the administrator
        </Button>
      </GateForm>
    </GateScreen>
  );
};
