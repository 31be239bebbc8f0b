/** Prints responses that contain a secret which is shown only once. */
import { type Delivery, deliverSecret } from '@quorate/kit/terminal/secret-output';
import type { Session } from '../session';

type SecretOutput<T> = Omit<Delivery<T>, 'format'> & { readonly view: (created: T) => string };

/**
 * Creates a secret and prints it. Unlike `printResult`, this function checks standard output first and reports a failed
 * write. Throws the errors of `deliverSecret`.
 */
export const showSecret = async <T>(session: Session, { view, ...delivery }: SecretOutput<T>): Promise<void> => {
  const format = (created: T): string => (session.isJson ? session.serialize(created) : view(created));
  await deliverSecret(session.terminal.secretOut, { ...delivery, format });
};

/**
 * Revokes a token that could not be delivered.
 *
 * @param command - The command that revokes the token manually, without the ID.
 * @returns The advice for the user. It never rejects.
 */
export const revokeUndelivered = (id: string, revoke: () => Promise<unknown>, command: string): Promise<string> =>
  revoke().then(
    () => `The token ${id} was revoked. Run the command again to create a new one.`,
    () =>
      `The token ${id} was created but cannot be shown again. Revoke it with "${command} ${id}", then run the command again.`,
  );
