import { parseSetupSecret } from '@quorate/core/access/secret';
import { useEffect } from 'react';
import { useFormContext } from 'react-hook-form';
import { FormText } from '../../components/form/fields';

/** The setup page keeps the secret, so that the user types it only once for all forms. */
export type SetupSecretProps = { readonly secret: string; readonly onSecret: (secret: string) => void };

/** Returns the error message for the field `secret`, or null if the secret is well formed. */
export const checkSetupSecret = (secret: string): string | null =>
  parseSetupSecret(secret) === null
    ? 'The setup secret is incomplete or mistyped. Enter the complete secret, which starts with qrt_setup_.'
    : null;

/** The field `secret` of the surrounding form. */
export const SetupSecretField = ({ secret, onSecret }: SetupSecretProps) => {
  const { control, getValues, setValue } = useFormContext<{ secret: string }>();
  useEffect(() => {
    if (getValues('secret') !== secret) setValue('secret', secret);
  }, [secret, getValues, setValue]);
  return (
    <FormText
      control={control}
      name="secret"
      onValue={onSecret}
      label="Setup secret"
      hint="The secret confirms that you control this host."
      mono
      autoCapitalize="none"
      inputName="setup-secret"
      autoComplete="off"
      spellCheck={false}
      required
      placeholder="qrt_setup_…"
    />
  );
};
