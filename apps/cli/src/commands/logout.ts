import { RevokeApiTokenOutputSchema } from '@quorate/core/api/access';
import { AppError, isAppError } from '@quorate/core/errors/app-error';
import { Command } from 'commander';
import { contextNamed, withContext } from '../context/contexts';
import type { Session } from '../session';
import { type AddCommand, show } from './command';
export const logoutCommand: AddCommand = (run) =>
  new Command('logout')
    .description('Sign out by revoking and deleting the API token created by "quorate login". The context is kept.')
    .option('--local', 'delete the token from this computer without revoking it (it stays valid until it expires)')
    .addHelpText(
      'after',
      `
A token that you supplied with --token-file is deleted locally but not revoked, because it may be in use elsewhere.
To revoke it, run "quorate token revoke".

Examples:
  quorate logout
  quorate logout --context production`,
    )
    .action(run((session, { local }: { readonly local?: boolean }) => logout(session, local === true)));

const logout = async (session: Session, isLocal: boolean): Promise<void> => {
  const all = await session.contexts.read();
  const name = session.options.context ?? (session.env.QUORATE_CONTEXT || all.current);
  if (!name)
    throw new AppError('NOT_FOUND', {
      message: 'no current context is set',
      hint: 'Use --context NAME. Run "quorate config list" to list the contexts.',
    });
  const { credential } = contextNamed(all, name);
  const tokenId = isLocal ? null : (credential?.tokenId ?? null);
  const isRevoked = tokenId !== null && (await revoke(session, name, tokenId));
  const now = await session.contexts.read();
  await session.contexts.write(withContext(now, name, { ...contextNamed(now, name), credential: null }));
  show(
    session,
    { context: name, revoked: isRevoked },
    () => `signed out of ${name}${isRevoked ? ' and revoked the token' : ''}\n`,
  );
};

/** True when it was revoked now; false when it was not valid any more. Throws what keeps it from being revoked. */
const revoke = async (session: Session, name: string, id: string): Promise<boolean> => {
  try {
    const client = await session.connectIn(name);
    await client.ask(RevokeApiTokenOutputSchema, (api, at) => api.access.tokens.revoke.mutate({ id }, at));
    return true;
  } catch (error) {
    if (isAppError(error, 'UNAUTHENTICATED') || isAppError(error, 'SESSION_EXPIRED') || isAppError(error, 'NOT_FOUND'))
      return false;
    throw error;
  }
};
