'use client';

import { checkPassword } from '@quorate/core/access/password';
import { capitalise } from '../../lib/format';
import { TextField } from '../../ui/text-field';

export type NewPassword = { readonly next: string; readonly again: string };

/** Why this is no password to choose; null when it is one. The same rules as the daemon's. */
export const passwordProblem = ({ next, again }: NewPassword, userName: string): string | null =>
  strengthProblem(next, userName) ?? repeatProblem({ next, again });

const strengthProblem = (next: string, userName: string): string | null => {
  const verdict = checkPassword(next, { userName });
  return verdict.ok ? null : capitalise(`the password ${verdict.reason}.`);
};
const repeatProblem = ({ next, again }: NewPassword): string | null => (next === again ? null : 'The passwords do not match.');

type NewPasswordFieldsProps = {
  readonly userName: string;
  readonly value: NewPassword;
  readonly onValue: (value: NewPassword) => void;
  /** True from the first try to send it on: only then is it called wrong. */
  readonly isChecked: boolean;
};

/** A new password, twice. */
export const NewPasswordFields = ({ userName, value, onValue, isChecked }: NewPasswordFieldsProps) => (
  <>
    <TextField
      label="New password"
      hint="Use at least 12 characters. A passphrase of several words is strong and easy to remember."
      error={isChecked ? strengthProblem(value.next, userName) : null}
      type="password"
      name="new-password"
      autoComplete="new-password"
      required
      value={value.next}
      onValue={(next) => onValue({ ...value, next })}
    />
    <TextField
      label="Confirm password"
      error={isChecked ? repeatProblem(value) : null}
      type="password"
      name="new-password-again"
      autoComplete="new-password"
      required
      value={value.again}
      onValue={(again) => onValue({ ...value, again })}
    />
  </>
);
