/** A session for as long as one command lasts. It begins with a password, and ends whatever becomes of the command. */
import { RevokedSessionsSchema } from '@quorate/core/api/access';
import { type SessionAnswer, SessionAnswerSchema } from '@quorate/core/api/session';
import { AppError, isAppError } from '@quorate/core/errors/app-error';
import { createClient, type QuorateClient } from '../client';
import type { Session } from '../session';
import { chooseWhere, type Where } from './connection';

/** Who comes, and how it is proven. */
export type Person = { readonly userName: string; readonly password: string; readonly code?: string };

export type SignIn = { readonly where: Where; readonly person: Person };
export type SignedIn = { readonly client: QuorateClient; readonly answer: SessionAnswer };

/**
 * Signs in, does `act`, and ends the session. Asks for the second factor when one is needed and somebody is there. Throws as the sign-in does:
 * SIGN_IN_REFUSED, SIGN_IN_LOCKED, TWO_FACTOR_REQUIRED, …
 */
export const withSignIn = async <T>(
  session: Session,
  { where, person }: SignIn,
  act: (signedIn: SignedIn) => Promise<T>,
): Promise<T> => {
  if (where.targets.some((target) => target.kind === 'socket')) {
    throw new AppError('INVALID_INPUT', {
      message: 'cannot sign in over the admin socket, which always grants administrator access without a user account',
      hint: 'Specify the API URL of a replica with --endpoint https://HOST:8080.',
    });
  }
  let token: string | null = null;
  const client = createClient({
    ...where,
    token: () => token,
    signal: session.signal,
    checkOutcome: session.checkOutcome,
  });
  const answer = await signIn(session, client, person);
  token = answer.accessToken;
  try {
    return await act({ client, answer });
  } finally {
    // The session would end by itself; that it does not end now is not worth failing for.
    await client
      .ask(RevokedSessionsSchema, (api, at) => api.session.end.mutate({ everywhere: false }, at))
      .catch(() => undefined);
  }
};

const signIn = async (session: Session, client: QuorateClient, person: Person): Promise<SessionAnswer> => {
  const ask = (input: Person) => client.ask(SessionAnswerSchema, (api, at) => api.session.signIn.mutate(input, at));
  try {
    return await ask(person);
  } catch (error) {
    const canAsk = isAppError(error, 'TWO_FACTOR_REQUIRED') && person.code === undefined && session.terminal.canAsk;
    if (!canAsk) throw withCodeHint(error);
    const code = await session.terminal.ask('Authenticator code or recovery code: ', session.signal);
    return ask({ ...person, code: code.trim() });
  }
};

const withCodeHint = (error: unknown): unknown =>
  isAppError(error, 'TWO_FACTOR_REQUIRED')
    ? new AppError('TWO_FACTOR_REQUIRED', {
        message: error.message,
        cause: error.cause,
        hint: 'Run the command again with --code and the six-digit code from your authenticator app.',
        data: error.data,
      })
    : error;

/** The same at the endpoints that options, environment and context name. */
export const signInTo = async <T>(
  session: Session,
  person: Person,
  act: (signedIn: SignedIn) => Promise<T>,
): Promise<T> => {
  const where = await chooseWhere({ ...session, contexts: await session.contexts.read() }, session.options);
  return withSignIn(session, { where, person }, act);
};
