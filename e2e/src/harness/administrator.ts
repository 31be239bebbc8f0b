/**
 * The first administrator of a cluster under the harness, made on the founding replica over its admin socket, as `quorated init` does it.
 * Name, password and API token lie beside the replica's configuration, readable by its owner alone.
 */
import { randomBytes } from 'node:crypto';
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { InitOutputSchema } from '@quorate/core/api/access';
import type { Replica } from './replica';

export const ADMINISTRATOR = 'admin';

/** File that holds an API token with the role admin. */
export const apiTokenFile = (home: Replica): string => path.join(home.dir, 'api-token');
/** File that holds the password of the administrator. */
export const passwordFile = (home: Replica): string => path.join(home.dir, 'admin-password');

/** The API token. Throws while there is no administrator. */
export const readApiToken = (home: Replica): string => readFileSync(apiTokenFile(home), 'utf8').trim();
export const readPassword = (home: Replica): string => readFileSync(passwordFile(home), 'utf8').trim();

/** Makes administrator and API token unless an earlier run did. The replica must be up. */
export const makeAdministrator = async (home: Replica): Promise<void> => {
  if (existsSync(apiTokenFile(home))) return;
  if (!existsSync(passwordFile(home)))
    writeFileSync(passwordFile(home), `${randomBytes(15).toString('base64url')}\n`, { mode: 0o600 });
  const asked = {
    userName: ADMINISTRATOR,
    password: readPassword(home),
    apiToken: { name: 'the harness', role: 'admin' },
  };
  const { apiToken } = InitOutputSchema.parse(await home.tell('access.init', asked));
  writeFileSync(apiTokenFile(home), `${apiToken?.plaintext}\n`, { mode: 0o600 });
};
