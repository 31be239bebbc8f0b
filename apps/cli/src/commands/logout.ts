// Implements `quorate logout`, which revokes the token created by `quorate login` and removes it from the context.

import { RevokeApiTokenOutputSchema } from '@quorate/core/api/access';
import { AppError, isAppError } from '@quorate/core/errors/app-error';
import { Command } from 'commander';
import { getContext, withContext } from '../context/contexts';
import type { Session } from '../session';
import type { CommandFactory } from '../usage/command-factory';
import { printResult } from './command';
export const logoutCommand: CommandFactory = (run) =>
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
  const config = await session.contexts.read();
  const name = session.options.context ?? (session.env.QUORATE_CONTEXT || config.current);
  if (!name)
    throw new AppError('NOT_FOUND', {
      message: 'no current context is set',
      hint: 'Use --context NAME. Run "quorate config list" to list the contexts.',
    });
  const { credential } = getContext(config, name);
  const tokenId = isLocal ? null : (credential?.tokenId ?? null);
  const isRevoked = tokenId !== null && (await revokeToken(session, name, tokenId));
  const latestConfig = await session.contexts.read();
  await session.contexts.write(
    withContext(latestConfig, name, { ...getContext(latestConfig, name), credential: null }),
  );
  printResult(
    session,
    { context: name, revoked: isRevoked },
    () => `signed out of ${name}${isRevoked ? ' and revoked the token' : ''}\n`,
  );
};

/** Revokes the token of a context. Returns false if the token was already invalid, and throws any other error. */
const revokeToken = async (session: Session, name: string, id: string): Promise<boolean> => {
  try {
    const client = await session.connectToContext(name);
    await client.request(RevokeApiTokenOutputSchema, (api, callOptions) =>
      api.access.tokens.revoke.mutate({ id }, callOptions),
    );
    return true;
  } catch (error) {
    if (isAppError(error, 'UNAUTHENTICATED') || isAppError(error, 'SESSION_EXPIRED') || isAppError(error, 'NOT_FOUND'))
      return false;
    throw error;
  }
};
