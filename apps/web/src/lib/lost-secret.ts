/** Advice for a change that returned a secret after its dialog had been closed, so that the secret was never shown. */

const NEW_RECOVERY_CODES = 'The recovery codes could not be shown. Create new recovery codes on the Account page.';

const ADVICE: Readonly<Record<string, string>> = {
  'access.tokens.create': 'The API token could not be shown. Revoke the token and create a new one.',
  'access.users.create': "The generated password could not be shown. Reset the user's password to get a new password.",
  'access.users.resetPassword': 'The new password could not be shown. Reset the password again.',
  'account.confirmTwoFactor': NEW_RECOVERY_CODES,
  'account.newRecoveryCodes': NEW_RECOVERY_CODES,
  'alerts.putChannel':
    'The response could not be shown. If you created a webhook alert channel, edit the channel and set a new signing secret.',
  'hostReplacements.start': 'The invitation could not be shown. Select New invitation on the Hosts page.',
  'joinTokens.create': 'The join token could not be shown. Revoke the token and create a new one.',
  'recoveryKit.create': 'The recovery kit could not be saved. Create a new recovery kit.',
};

/** Returns how to get a new secret, or null if the API procedure returns no secret. */
export const lostSecretAdvice = (procedure: string): string | null => ADVICE[procedure] ?? null;
