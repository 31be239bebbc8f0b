// The fields and validation for choosing a new password. The setup form and the password change forms share them.

import { checkPassword } from '@quorate/core/access/password';
import { useFormContext } from 'react-hook-form';
import { FormText } from '../../components/form/fields';
import { capitalize } from '../../lib/format';

/** The form values: `next` is the new password, and `again` is its confirmation. */
export type NewPassword = { readonly next: string; readonly again: string };

/** Checks a new password with the same rules as the daemon. Use it as the `check` of a form. */
export const checkNewPassword = (
  { next, again }: NewPassword,
  userName: string,
): Record<keyof NewPassword, string | null> => {
  const verdict = checkPassword(next, { userName });
  return {
    next: verdict.ok ? null : capitalize(`the password ${verdict.reason}.`),
    again: next === again ? null : 'The passwords do not match.',
  };
};

/** The `next` and `again` fields of the enclosing form, for a new password and its confirmation. */
export const NewPasswordFields = () => {
  const { control } = useFormContext<NewPassword>();
  return (
    <>
      <FormText
        control={control}
        name="next"
        label="New password"
        hint="Use at least 12 characters. A passphrase of several words is strong and easy to remember."
        type="password"
        inputName="new-password"
        autoComplete="new-password"
        required
      />
      <FormText
        control={control}
        name="again"
        label="Confirm password"
        type="password"
        inputName="new-password-again"
        autoComplete="new-password"
        required
      />
    </>
  );
};
